import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Caches and indexes that requests share")
struct SharedWorkTests {
    @Test("a cache keeps what is in use, and has no cliff at its capacity")
    func cache() {
        var cache = BoundedCache<Int, Int>(capacity: 1_000)
        var misses = 0
        cache.insert(7, for: -1)
        for turn in 0..<10_100 {
            let (hot, cached) = (cache.value(for: -1), cache.value(for: turn % 1_010))
            #expect(hot == 7 && cached ?? turn % 1_010 == turn % 1_010)
            guard cached == nil else { continue }
            cache.insert(turn % 1_010, for: turn % 1_010)
            if turn >= 1_010 { misses += 1 }
        }
        #expect((99..<1_500).contains(misses))
        cache.insert(1, for: -2, cost: 1_001)
        cache.insert(1, for: -3, cost: 990)
        let kept = (-3..<1_010).filter { cache.value(for: $0) != nil }
        #expect(kept.count == 11 && kept.contains(-3) && !kept.contains(-2))
    }

    private func edge(_ order: SortOrder, upTo revision: Int64 = 0) -> RangeRequest {
        var request = rangeRequest("q/", end: "q0", limit: 1, order: order, target: .create)
        request.maxCreateRevision = revision
        return request
    }

    private func summary(_ outcome: RangeOutcome) -> String {
        "\(outcome.versions.map(KV.init)) \(outcome.more) \(outcome.count) \(outcome.revision)"
    }

    @Test("a queue's order gives the results of sorting, with bounded work", arguments: 1...6)
    func queues(seed: Int) throws {
        var random = Seeded(seed: UInt64(seed))
        let member = Member()
        var served = 0
        for _ in 0..<3_000 {
            let keys = (0..<3).map { "q/\(Int.random(in: 0..<40, using: &random))-\($0)" }
            let limit = member.store.revision - Int64.random(in: 0...300, using: &random)
            let request = edge(
                Bool.random(using: &random) ? .ascend : .descend,
                upTo: Bool.random(using: &random) ? 0 : limit)
            switch Int.random(in: 0..<200, using: &random) {
            case 0: member.delete("q/1", end: "q/2")
            case 1, 2:
                member.put(keys[0])
                member.compact(member.put("other").revision)
                member.trim()
            case ..<10:
                let puts = keys.map { RequestOperation.put(putRequest($0, "")) }
                let result = member.txn(txnRequest(then: puts + [.range(request)]))
                let sorted = try summary(member.rangeOutcome(request))
                #expect(result.txn?.responses[3].range.map(summary) == sorted)
            case ..<80: member.delete(keys.randomElement(using: &random)!)
            default: member.put((keys + ["q", "q0"]).randomElement(using: &random)!)
            }
            let bounds = RangeBounds(visits: 8, bytes: 1_000)
            guard let outcome = try member.store.range(request, within: bounds) else { continue }
            let sorted = try summary(member.rangeOutcome(request))
            #expect(summary(outcome) == sorted)
            served += 1
        }
        #expect(served > 2_000)
    }

    @Test("resumed watches get their events from a shared index", arguments: [50, 16_384])
    func replay(changes: Int) {
        var random = Seeded(seed: 1)
        let watching = WatchFixture { ($0.keys, $0.changes) = (0, changes) }
        for _ in 0..<1_465 {
            let keys = (0..<7).map { "\(Int.random(in: 100..<999, using: &random))\($0)" }
            watching.member.txn(txnRequest(then: keys.map { .put(putRequest($0, "")) }))
            watching.publish()
        }
        watching.member.compact(100)
        watching.member.trim()
        func replay(_ key: String, _ end: String, from start: Int64) -> Int {
            var scanned = 0
            watching.watch(key, end: end, start: start)
            while watching.hub.needsCatchUp {
                _ = watching.hub.catchUp(
                    store: watching.member.store, maxBytes: 300, into: &watching.deliveries)
                scanned += watching.hub.scannedChanges
            }
            let events = watching.take().dropFirst().flatMap { $0.split(separator: " ")[1...] }
            let expected = watching.member.changes.map(KV.init).filter {
                $0.mod >= start && ($0.key == key || $0.key > key && $0.key < end)
            }
            #expect(events.map(String.init) == expected.map { "+\($0.key)#\($0.mod)" })
            return scanned
        }
        for width in [0, 1, 10, 100, 1_000] {
            for _ in 0..<10 {
                let first = Int.random(in: 1_000..<8_999, using: &random)
                let start = Int64.random(in: 100...300, using: &random)
                _ = replay("\(first)", width == 0 ? "" : "\(first + width)", from: start)
            }
        }
        #expect(replay("5000", "5010", from: 200) < 500)
    }

    @Test("an auth change reviews only the watches that it can affect")
    func review() {
        let watching = WatchFixture { $0.visits = 3 }
        let member = watching.member
        member.enableAuth()
        for name in ["a", "b", "c"] { member.addUser(name, (.read, "key", "")) }
        for user in ["a", "b", "b", "c"] + Array(repeating: "root", count: 20) {
            var request = WatchCreateRequest()
            request.key = "key".raw
            _ = watching.hub.create(
                stream: 1, request, by: member.principal(user), store: member.store,
                into: &watching.deliveries)
        }
        func cancelled(by change: AuthChange) -> [Int64] {
            watching.deliveries = []
            #expect(member.change(change) == nil)
            watching.hub.cancelUnauthorized(
                by: member.store, after: change, into: &watching.deliveries)
            #expect(watching.hub.isBusy == false)
            return watching.deliveries.map(\.watchID).sorted()
        }
        let (a, b, c) = (Array("a".utf8), Array("b".utf8), Array("c".utf8))
        #expect(cancelled(by: .addUser([1], passwordHash: nil)) == [])
        #expect(cancelled(by: .grantRole(a, user: b)) == [])
        #expect(cancelled(by: .deleteRole(b)) == [])
        let writeOnly = Permission(.write, key: Array("key".utf8), rangeEnd: [])
        #expect(cancelled(by: .grantPermission(writeOnly, role: a)) == [0, 1, 2])
        #expect(cancelled(by: .changePassword(c, hash: [2])) == [3])
    }
}
