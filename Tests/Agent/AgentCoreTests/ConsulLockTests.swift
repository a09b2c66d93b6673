import Foundation
import KVClient
import MartletConsulRecords
import MartletTestSupport
import NIOCore
import Testing

@testable import MartletAgentCore

@Suite("Consul's locks and transactions, on a model of the store")
struct ConsulLockTests {
    private static let seeds: Range<UInt64> = 0..<16
    private let exposed: ExposedKeys = ExposedKeys(allowed: [""], hidden: ["b/"])
    private var store: ModelStore = ModelStore()

    @Test("holders never exceed their limit, a former one cannot write, and later writes stay")
    func mutualExclusion() {
        var (acquisitions, settlements) = (0, 0)
        for seed in Self.seeds {
            let model: LockModel = LockModel(seed: seed)
            #expect(model.violation == nil, "seed \(seed)")
            acquisitions += model.acquisitions
            settlements += model.settlements
        }
        #expect(acquisitions > 5 * Self.seeds.count && settlements > 2 * Self.seeds.count)
    }

    @Test("the model notices a missing safeguard", arguments: LockModel.Defect.allCases)
    func defects(defect: LockModel.Defect) {
        #expect(Self.seeds.contains { LockModel(seed: $0, defect: defect).violation != nil })
    }

    /// - Parameter beforeCommit: runs once, between the reads and the first write.
    private mutating func run(
        _ operations: [KVOperation], beforeCommit: ((inout Self) -> Void)? = nil
    ) -> ConsulTransaction.Outcome {
        var transaction: ConsulTransaction = ConsulTransaction(operations, exposed: exposed)
        var (step, interference) = (transaction.start(), beforeCommit)
        while true {
            switch step {
            case .finish(let outcome): return outcome
            case .grant(let seconds):
                step = transaction.granted(store.grant(seconds: seconds, at: 0))
            case .send(let request):
                if !request.isReadOnly { interference.take()?(&self) }
                guard let response = store.run(request) else { return .contended }
                step = transaction.received(response)
            }
        }
    }

    private mutating func results(
        _ operations: [KVOperation], beforeCommit: ((inout Self) -> Void)? = nil
    ) -> [KVEntry]? {
        guard case .succeeded(let results) = run(operations, beforeCommit: beforeCommit) else {
            return nil
        }
        return results.map(\.entry)
    }

    private func operation(
        _ verb: KVOperation.Verb, _ key: String, _ value: String = "", flags: UInt64 = 0,
        session: String = ""
    ) -> KVOperation {
        KVOperation(
            verb: verb, key: Array(key.utf8), value: Array(value.utf8), flags: flags,
            session: session)
    }

    private mutating func createSession() -> (id: String, lease: Int64) {
        let record: SessionRecord = SessionRecord(id: SessionID.random(), node: "n")
        let lease: Int64 = store.grant(seconds: 20, at: 0)
        #expect(store.run(SessionStore.creation(of: record, lease: lease, agentLease: 0)) != nil)
        return (record.id, lease)
    }

    @Test("a transaction has the effect of its operations one by one")
    mutating func sequentialEffect() throws {
        var random: Seeded = Seeded(seed: 1)
        let session: String = createSession().id
        let verbs: [KVOperation.Verb] = [
            .set, .set, .lock, .delete, .deleteTree, .getTree, .getOrEmpty,
        ]
        let keys: [String] = ["a", "a/", "a/1", "a/2", "ab", "b", "b0", "c"]
        let everything: [KVOperation] = [operation(.getTree, "")]
        func contents(_ entries: [KVEntry]) -> [String] {
            entries.map { "\($0.pair.keyText)=\($0.pair.valueText) \($0.flags) \($0.lock)" }
        }
        _ = store.run(KVTransaction(then: [.put(Array("b/hidden".utf8), [])]).request)
        for _ in 0..<150 {
            let operations: [KVOperation] = (0...random.below(8)).map { _ in
                operation(
                    verbs[random.below(verbs.count)], keys[random.below(keys.count)],
                    "\(random.below(2))", flags: UInt64(random.below(2)), session: session)
            }
            var single: Self = self
            let expected: [KVEntry] = operations.flatMap { single.results([$0]) ?? [] }
            #expect(results(operations).map(contents) == contents(expected), "\(operations)")
            #expect(results(everything).map(contents) == single.results(everything).map(contents))
        }
        #expect(store[Array("b/hidden".utf8)] != nil)
    }

    /// Acquires the key `a` for a session that deletes it. Returns the leases whose end ends that.
    private mutating func holdUntilDeleted(delaySeconds: Int64 = 0) -> (
        id: String, own: Int64, agent: Int64
    ) {
        var record: SessionRecord = SessionRecord(id: SessionID.random(), node: "n")
        let (own, agent) = (store.grant(seconds: 99, at: 0), store.grant(seconds: 99, at: 0))
        (record.deletesKeys, record.agent) = (true, SessionStore.agentName(lease: agent))
        record.lockDelayNanoseconds = delaySeconds * 1_000_000_000
        _ = store.run(SessionStore.creation(of: record, lease: own, agentLease: agent))
        #expect(results([operation(.lock, "a", session: record.id)]) != nil)
        return (record.id, own, agent)
    }

    @Test(
        "after its agent's end, a holder shows for 20 s while its lock delay runs",
        arguments: [0, 15, 30])
    mutating func gracePeriod(delay: Int) {
        let (id, _, agent) = holdUntilDeleted(delaySeconds: Int64(delay))
        store.revoke(agent)
        for now in [0, 19_999, 20_000, 29_999, 30_000] {
            store.expire(at: now)
            #expect(
                results([operation(.get, "a")])?.map(\.lock.holder?.session)
                    == (now < 20_000 ? [id] : nil))
            for verb: KVOperation.Verb in [.checkSession, .unlock, .lock] {
                #expect(results([operation(verb, "a", session: id)]) == nil)
            }
            var rival: Self = self
            _ = rival.run([operation(.delete, "a")])
            let lock: KVOperation = operation(.lock, "a", session: rival.createSession().id)
            #expect((rival.results([lock]) != nil) == (now >= 1_000 * max(delay, 20)))
        }
    }

    enum Write: CaseIterable { case before, racing, after, sameValueAfter, etcd, etcdOnceNoticed }

    @Test(
        "a session's end deletes only the writes before it", arguments: Write.allCases,
        [false, true])
    mutating func laterWrites(write: Write, endsWithAgent: Bool) throws {
        let (_, own, agent) = holdUntilDeleted()
        let lease: Int64 = endsWithAgent ? agent : own
        let value: String = write == .sameValueAfter ? "" : "new"
        let (set, get) = ([operation(.set, "a", value)], [operation(.get, "a")])
        if write == .before || write == .sameValueAfter { _ = run(set) }
        if write == .racing { _ = run(set) { $0.store.revoke(lease) } }
        store.revoke(lease)
        if write == .after || write == .sameValueAfter { _ = run(set) }
        if write == .etcdOnceNoticed { _ = run(get) }
        if write == .etcd || write == .etcdOnceNoticed {
            _ = store.run(KVTransaction(then: [.put(set[0].key, set[0].value)]).request)
        }
        _ = run(get)
        store.expire(at: 20_000)
        let entry: KVEntry? = results(get)?.first
        #expect(entry?.pair.valueText == (write == .before ? nil : value))
        #expect(entry?.lock.holder == nil)
    }

    @Test("a tree is returned as it was at the commit")
    mutating func treeAtCommit() {
        _ = run([operation(.set, "a/1")])
        let change: [KVOperation] = [operation(.delete, "a/1"), operation(.set, "a/2")]
        let entries: [KVEntry]? = results([operation(.getTree, "a/"), operation(.set, "c")]) {
            _ = $0.run(change)
        }
        #expect(entries?.map(\.pair.keyText) == ["a/2", "c"])
    }

    @Test("a plain write that races with an acquisition keeps the holder")
    mutating func plainWrite() {
        let session: String = createSession().id
        let lock: KVOperation = operation(.lock, "a", session: session)
        _ = run([operation(.set, "a")])
        _ = run([operation(.set, "a", "new")]) { _ = $0.run([lock]) }
        let entry: KVEntry? = results([operation(.get, "a")])?.first
        #expect(entry?.pair.valueText == "new" && entry?.lock.holder?.session == session)
    }

    @Test("the largest transactions fit the store's limit, or change nothing")
    mutating func bounds() {
        let (session, lease) = createSession()
        func many(_ verb: KVOperation.Verb, _ range: Range<Int>) -> [KVOperation] {
            range.map { operation(verb, "a/\($0)", "\(verb)", flags: 1, session: session) }
        }
        #expect(run(many(.lock, 0..<64)) == .tooLarge && store[Array("a/0".utf8)] == nil)
        #expect(
            results(many(.lock, 0..<32))?.count == 32 && results(many(.lock, 32..<64))?.count == 32)
        store.revoke(lease)
        let released: [KVEntry]? = results([operation(.getTree, "a/")])
        #expect(released?.count { $0.lock == LockRecord(index: 1) && $0.flags == 1 } == 64)
        #expect(results([operation(.deleteTree, "")] + many(.set, 1..<64))?.count == 63)
        #expect(results([operation(.getTree, "")])?.count == 63)
    }

    @Test("repeated reads count towards the limits of a result, before anything is written")
    mutating func resultBounds() {
        _ = run([operation(.set, "big/1", String(repeating: "x", count: 400_000))])
        for read in [operation(.get, "big/1"), operation(.getTree, "big/")] {
            #expect(results(Array(repeating: read, count: 41))?.count == 41)
            #expect(run(Array(repeating: read, count: 42) + [operation(.set, "c")]) == .tooLarge)
        }
        #expect(store[Array("c".utf8)] == nil)
        for group in 0..<5 { _ = run((0..<60).map { operation(.set, "many/\(group)/\($0)") }) }
        #expect(run(Array(repeating: operation(.getTree, "many/"), count: 64)) == .tooLarge)
    }

    @Test("a stale read is as old as the last contact that it includes")
    func staleness() {
        let start: NIODeadline = .now()
        var contact: StoreContact = StoreContact()
        #expect(contact.staleness(of: 9, at: start) == nil)
        contact.confirm(sent: start, revision: 5)
        contact.confirm(sent: start + .seconds(2), revision: 8)
        contact.confirm(sent: start + .seconds(1), revision: 6)
        let now: NIODeadline = start + .seconds(10)
        #expect(
            [4, 7, 8].map { contact.staleness(of: $0, at: now) } == [
                nil, .seconds(10), .seconds(8),
            ])
        #expect(contact.deadline == start + .seconds(7))
    }
}
