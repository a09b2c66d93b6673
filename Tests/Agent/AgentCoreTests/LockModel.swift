import Foundation
import KVClient
import MartletConsulRecords
import MartletTestSupport
import NIOCore

@testable import MartletAgentCore

/// Clients contend for a lock or a semaphore as Go's client does, each through its own agent, while
/// agents are cut off, frozen and killed, the leader changes, and an etcd client writes the held
/// keys. Times are milliseconds.
///
/// The agents' decisions are the product's. Each request to the store takes one tick, so that
/// faults and other agents come between any two.
struct LockModel {
    /// A safeguard that is removed, to show that the checks notice.
    enum Defect: CaseIterable {
        case unguardedCommit, noLockDelay, shortGrace, queryIgnoresOutage, retriesWait
        case ownAgentShowsHolder, writeOrderIgnored
    }

    private enum Purpose { case acquire, survey, claim, monitor, release, fencedWrite }
    private enum Fault: CaseIterable { case cut, frozen, killed }

    private struct Request {
        let purpose: Purpose
        let session: SessionRecord
        let sent: Int
        var transaction: ConsulTransaction
        var step: ConsulTransaction.Step
    }

    private struct Node {
        var fault: (kind: Fault, start: Int, end: Int)?
        var lease: Int64 = 0
        var nextRenewal: Int = 0
        var requests: [Request] = []
        var contact: StoreContact = StoreContact(start: .distantPast)
        var session: (record: SessionRecord, lease: Int64, nextRenewal: Int)?
        /// While the client acts as a holder: its failed queries in a row, and when the next begins.
        var holding: (failures: Int, nextQuery: Int)?
        /// When the work ends that the client has begun to stop.
        var stopped: Int = 0
        /// The client uses it for fenced writes even after it has lost the lock.
        var lastHeld: SessionRecord?
    }

    private static let tick: Int = 250
    private static let duration: Int = 240_000
    private static let key: [UInt8] = Array("lock".utf8)
    /// Lists the holders of the semaphore.
    private static let slotsKey: [UInt8] = key + Array("/.lock".utf8)
    private static let exposed: ExposedKeys = ExposedKeys(allowed: [""], hidden: [])
    /// No agent can notify a client while it is frozen, so the client needs a timeout of its own.
    private static let clientTimeout: Int = 5_000
    private static let stopTime: Int = 4_000

    private var random: Seeded
    private let defect: Defect?
    private let agentTTL: Int64
    /// Nil for a lock.
    private let slots: Int?
    private let retries: Int
    /// The revisions of the etcd client's writes that followed the end of their key's holder.
    private var lateWrites: Set<Int64> = []
    private var store: ModelStore = ModelStore()
    private var nodes: [Node] = [Node(), Node(), Node()]
    private var now: Int = 0
    private var electionEnd: Int = 0
    private var sessionCount: Int = 0
    private(set) var violation: String?
    private(set) var acquisitions: Int = 0
    private(set) var settlements: Int = 0

    init(seed: UInt64, defect: Defect? = nil) {
        random = Seeded(seed: seed)
        self.defect = defect
        agentTTL = random.chance(50) ? 2 : 15
        (slots, retries) = [(nil, 0), (nil, 5), (1, 5), (2, 5)][Int(seed % 4)]
        while now < Self.duration, violation == nil {
            now += Self.tick
            injectFaults()
            if now == electionEnd { store.restartLeases(at: now) }
            if now >= electionEnd { store.expire(at: now) }
            if now >= electionEnd, random.chance(2) { writeAsEtcdClient() }
            for node in nodes.indices.shuffled(using: &random) {
                runAgent(node)
                runClient(node)
            }
            if nodes.count(where: { $0.holding != nil || now < $0.stopped }) > slots ?? 1 {
                violation = "too many holders at \(now) ms"
            }
        }
    }

    private mutating func injectFaults() {
        if random.below(200) == 0 { electionEnd = now + Self.tick * (1 + random.below(30)) }
        for node in nodes.indices {
            if let fault = nodes[node].fault, fault.end <= now { nodes[node].fault = nil }
            guard nodes[node].fault == nil,
                random.below(ownsLock(node) ? 25 : 150) == 0,
                let kind = Fault.allCases.randomElement(using: &random)
            else { continue }
            nodes[node].fault = (kind, now, now + random.below(random.chance(50) ? 6_000 : 45_000))
            // The client's connections are reset. The agent's state file keeps its lease.
            if kind == .killed { (nodes[node].requests, nodes[node].holding) = ([], nil) }
        }
    }

    private func ownsLock(_ node: Int) -> Bool {
        guard nodes[node].holding != nil, let session = nodes[node].session else { return false }
        return session.record.holder.livenessKeys.allSatisfy { store[$0] != nil }
    }

    private func reachesLeader(_ node: Int) -> Bool {
        nodes[node].fault == nil && now >= electionEnd
    }

    // MARK: - Agents

    private mutating func runAgent(_ node: Int) {
        if let holding = nodes[node].holding, nodes[node].fault?.kind != .frozen,
            defect != .queryIgnoresOutage, Self.time(now) >= nodes[node].contact.deadline,
            now >= holding.nextQuery + (defect == .retriesWait ? 5_000 : 0)
        {
            nodes[node].requests.removeAll { $0.purpose == .monitor }
            failQuery(node)
        }
        guard reachesLeader(node) else { return }
        if now % 1_000 == 0 { nodes[node].contact.confirm(sent: Self.time(now), revision: 0) }
        if now >= nodes[node].nextRenewal {
            nodes[node].nextRenewal = now + Int(agentTTL) * 1_000 / 3
            if !store.renew(nodes[node].lease, at: now) {
                nodes[node].lease = store.grant(seconds: agentTTL, at: now)
            }
        }
        for pending in exchange(&nodes[node].requests, with: []) {
            let next: Request? = random.chance(80) ? advance(pending, node) : pending
            if let next { nodes[node].requests.append(next) }
        }
    }

    private static func time(_ milliseconds: Int) -> NIODeadline {
        .uptimeNanoseconds(UInt64(milliseconds) * 1_000_000)
    }

    /// Nil when the request has ended.
    private mutating func advance(_ pending: Request, _ node: Int) -> Request? {
        var request: Request = pending
        switch request.step {
        case .grant(let seconds):
            let ttl: Int64 =
                defect == .shortGrace && seconds == KVCommit.graceSeconds ? 10 : seconds
            request.step = request.transaction.granted(store.grant(seconds: ttl, at: now))
        case .send(let sent):
            // The response can be lost after the store has applied the request.
            guard let response = execute(sent, for: request), !random.chance(1) else {
                finish(request, nil, node)
                return nil
            }
            request.step = request.transaction.received(response)
        case .finish: break
        }
        guard case .finish(let outcome) = request.step else { return request }
        finish(request, outcome, node)
        return nil
    }

    private mutating func execute(_ sent: Etcd.TxnRequest, for request: Request) -> Etcd
        .TxnResponse?
    {
        var txn: Etcd.TxnRequest = sent
        if defect == .unguardedCommit { txn.compare = [] }
        if defect == .noLockDelay {
            txn.success.removeAll { $0.requestPut.key.starts(with: ConsulKeys.delays) }
        }
        let before: ModelStore = store
        let response: Etcd.TxnResponse? = store.run(txn)
        guard store.revision != before.revision else { return response }
        if before[Array("data".utf8)] != store[Array("data".utf8)],
            Self.liveHolder(of: key(of: request.session), before) != request.session.id
        {
            violation = "a former holder wrote at \(now) ms"
        }
        for pair in before.pairs.values where pair.key.starts(with: Self.key) {
            let key: [UInt8] = Array(pair.key)
            if store[key] == nil, lateWrites.contains(pair.modRevision) {
                violation = "a session deleted a write that followed its end at \(now) ms"
            }
            let next: String? = Self.holder(of: key, store)?.session
            guard let old = Self.holder(of: key, before)?.session, next != old else { continue }
            let wasAlive: Bool = Self.liveHolder(of: key, before) != nil
            if !wasAlive { settlements += 1 }
            if next != nil || wasAlive && old != request.session.id {
                violation = "a lock was taken away at \(now) ms"
            }
        }
        return response
    }

    private static func holder(of key: [UInt8], _ store: ModelStore) -> LockRecord.Holder? {
        store[ConsulKeys.locks + key].flatMap { LockRecord($0).holder }
    }

    private static func liveHolder(of key: [UInt8], _ store: ModelStore) -> String? {
        guard let holder = holder(of: key, store), store[ConsulKeys.session(holder.session)] != nil,
            holder.agent.map({ store[ConsulKeys.agent($0)] != nil }) ?? true
        else { return nil }
        return holder.session
    }

    /// The lock, or the session's contender key.
    private func key(of session: SessionRecord) -> [UInt8] {
        slots == nil ? Self.key : Self.key + Array("/\(session.id)".utf8)
    }

    // MARK: - Clients

    private mutating func writeAsEtcdClient() {
        guard let session = nodes[random.below(nodes.count)].lastHeld else { return }
        let key: [UInt8] = key(of: session)
        var writes: [KVTransaction.Operation] = [.put(key, [1])]
        if defect == .writeOrderIgnored, let record = store[ConsulKeys.locks + key] {
            writes.append(.put(Array(record.key), Array(record.value)))
        }
        // It also removes the keys of former contenders.
        for other in store.pairs.keys.map(Array.init)
        where other.starts(with: Self.key) && other != key && other != Self.slotsKey
            && Self.holder(of: other, store) == nil
        {
            writes += [[], ConsulKeys.flags, ConsulKeys.locks].map {
                .delete(.key($0 + other))
            }
        }
        _ = store.run(KVTransaction(then: writes).request)
        if Self.liveHolder(of: key, store) == nil { lateWrites.insert(store.revision) }
    }

    private mutating func failQuery(_ node: Int) {
        guard let failures = nodes[node].holding?.failures else { return }
        nodes[node].holding = failures < retries ? (failures + 1, now + 2_000) : nil
        if failures == retries { nodes[node].stopped = now + Self.stopTime }
    }

    private mutating func runClient(_ node: Int) {
        if let fault = nodes[node].fault, fault.kind == .frozen,
            now - fault.start >= Self.clientTimeout
        {
            nodes[node].holding = nil
        }
        guard nodes[node].fault == nil || nodes[node].fault?.kind == .cut else { return }
        if reachesLeader(node) { keepSession(node) }
        if let session = nodes[node].lastHeld, random.chance(5) {
            send(.fencedWrite, session, node)
        }
        guard let (session, lease, _) = nodes[node].session else { return }
        guard let holding = nodes[node].holding else {
            if now >= nodes[node].stopped, random.chance(12) { send(.acquire, session, node) }
            return
        }
        if now >= holding.nextQuery { send(.monitor, session, node) }
        // A holder whose session has ended works until it is told so, which is the worst case.
        guard nodes[node].fault == nil, ownsLock(node) else { return }
        switch random.below(150) {
        case 0..<5:
            send(.release, session, node)
            (nodes[node].holding, nodes[node].session) = (nil, nil)
        // The client crashes.
        case 5: (nodes[node].holding, nodes[node].session) = (nil, nil)
        // An operator destroys the session. Only a lock delay can protect its holder.
        case 6..<10 where retries == 0 && session.lockDelayNanoseconds > 0 && now >= electionEnd:
            store.revoke(lease)
        default: break
        }
    }

    private mutating func keepSession(_ node: Int) {
        if let (record, lease, due) = nodes[node].session {
            guard now >= due else { return }
            nodes[node].session?.nextRenewal = now + 7_500
            let isAlive: Bool = record.holder.livenessKeys.allSatisfy { store[$0] != nil }
            // As in Go's client, a failed renewal does not stop a holder.
            if isAlive && store.renew(lease, at: now) || nodes[node].holding != nil { return }
        }
        sessionCount += 1
        var record: SessionRecord = SessionRecord(
            id: String(format: "00000000-0000-0000-0000-%012d", sessionCount), node: "n\(node)")
        record.deletesKeys = random.chance(50)
        record.lockDelayNanoseconds = random.chance(50) ? 0 : 15_000_000_000
        record.agent = random.chance(75) ? SessionStore.agentName(lease: nodes[node].lease) : nil
        let lease: Int64 = store.grant(seconds: 30, at: now)
        let creation = SessionStore.creation(
            of: record, lease: lease, agentLease: nodes[node].lease)
        nodes[node].session = store.run(creation).map { _ in (record, lease, now + 7_500) }
    }

    private mutating func send(
        _ purpose: Purpose, _ session: SessionRecord, _ node: Int, claim: [KVOperation] = []
    ) {
        guard !nodes[node].requests.contains(where: { $0.purpose == purpose }) else { return }
        func operation(_ verb: KVOperation.Verb) -> KVOperation {
            KVOperation(verb: verb, key: key(of: session), flags: 7, session: session.id)
        }
        let write = KVOperation(verb: .set, key: Array("data".utf8), value: Array("\(now)".utf8))
        let operations: [KVOperation] =
            switch purpose {
            case .acquire: [operation(.lock)]
            case .monitor, .survey: [KVOperation(verb: .getTree, key: Self.key)]
            case .claim: [operation(.checkSession)] + claim
            case .release: [operation(.unlock)]
            case .fencedWrite: [operation(.checkSession), write]
            }
        var transaction: ConsulTransaction = ConsulTransaction(operations, exposed: Self.exposed)
        let step: ConsulTransaction.Step = transaction.start()
        nodes[node].requests.append(
            Request(
                purpose: purpose, session: session, sent: now, transaction: transaction, step: step)
        )
    }

    /// - Parameter outcome: nil for an error.
    private mutating func finish(
        _ request: Request, _ outcome: ConsulTransaction.Outcome?, _ node: Int
    ) {
        guard nodes[node].session?.record == request.session else { return }
        guard case .succeeded(let results) = outcome else {
            if request.purpose == .monitor { failQuery(node) }
            return
        }
        var snapshot: KVSnapshot = KVSnapshot(entries: results.map(\.entry), revision: 0)
        if snapshot.entries.contains(where: { $0.pair.value.isEmpty && $0.flags != 7 }) {
            violation = "the lock lost its flags at \(now) ms"
        }
        let list: Etcd.KeyValue? = results.map(\.entry.pair).first {
            Array($0.key) == Self.slotsKey
        }
        let listed: [String] = list?.valueText.components(separatedBy: " ") ?? []
        var shown: [String] { snapshot.entries.compactMap(\.lock.holder?.session) }
        let id: String = request.session.id
        switch request.purpose {
        case .acquire where slots != nil: send(.survey, request.session, node)
        case .survey:
            let others: [String] = listed.filter { $0 != id && shown.contains($0) }
            guard let slots, others.count < slots else { return }
            let claim: KVOperation = KVOperation(
                verb: .cas, key: Self.slotsKey,
                value: Array((others + [id]).joined(separator: " ").utf8),
                index: list?.modRevision ?? 0)
            send(.claim, request.session, node, claim: [claim])
        case .acquire, .claim:
            guard now - request.sent < Self.clientTimeout, nodes[node].holding == nil else {
                return
            }
            (nodes[node].holding, nodes[node].lastHeld) = ((0, now), request.session)
            acquisitions += 1
        case .monitor:
            guard nodes[node].holding != nil else { return }
            do {
                try snapshot.revealEnds(
                    on: defect == .ownAgentShowsHolder ? "" : "n\(node)",
                    kind: slots == nil ? .key : .tree, isConsistent: true)
            } catch {
                return failQuery(node)
            }
            // The pause stands for the latency of the agent's watch.
            nodes[node].holding =
                (slots == nil ? shown : listed).contains(id) ? (0, now + 1_000) : nil
            if nodes[node].holding == nil { nodes[node].stopped = now + Self.stopTime }
        case .release, .fencedWrite: break
        }
    }
}
