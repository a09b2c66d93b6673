import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

/// A store and its model under random operations.
private struct ModelRun {
    var generator: Seeded
    var member = Member()
    var model = Model()
    /// Views, each with a copy of the model that it must keep matching.
    var views: [(view: StoreView, model: Model)] = []

    init(seed: UInt64) {
        generator = Seeded(seed: seed)
    }

    mutating func key() -> String { "k\(generator.below(24))" }

    mutating func bounds() -> (String, String) {
        switch generator.below(4) {
        case 0: return (key(), "")
        case 1: return (key(), "\0")
        case 2: return ("\0", "\0")
        default: return (key(), key())
        }
    }

    mutating func revision() -> Int64 {
        generator.chance(50) ? 0 : Int64(generator.below(Int(model.revision) + 2))
    }

    mutating func rangeRequest() -> RangeRequest {
        var request = RangeRequest()
        let (start, end) = bounds()
        request.key = start.raw
        request.rangeEnd = end.raw
        request.revision = revision()
        if generator.chance(40) { request.limit = Int64(generator.below(8)) }
        request.sortOrder = [.none, .none, .ascend, .descend][generator.below(4)]
        request.sortTarget = [.key, .key, .version, .create, .mod, .value][generator.below(6)]
        if generator.chance(15) { request.minModRevision = Int64(generator.below(40)) }
        if generator.chance(15) { request.maxModRevision = Int64(generator.below(80)) }
        if generator.chance(15) { request.minCreateRevision = Int64(generator.below(40)) }
        if generator.chance(15) { request.maxCreateRevision = Int64(generator.below(80)) }
        request.countOnly = generator.chance(10)
        return request
    }

    mutating func put() -> PutRequest {
        var request = putRequest(key(), "v\(generator.below(1000))")
        if generator.chance(25) { request.lease = Int64(generator.below(6)) }
        if generator.chance(8) {
            request.ignoreValue = true
            request.value = []
        }
        if generator.chance(8) {
            request.ignoreLease = true
            request.lease = 0
        }
        return request
    }

    mutating func compare() -> Compare {
        var compare = Compare()
        let (start, end) = generator.chance(70) ? (key(), "") : bounds()
        compare.key = start.raw
        compare.rangeEnd = end.raw
        compare.result = [.equal, .greater, .less, .notEqual][generator.below(4)]
        let number = Int64(generator.below(30))
        switch generator.below(5) {
        case 0: (compare.target, compare.operand) = (.version, .version(number % 4))
        case 1: (compare.target, compare.operand) = (.create, .createRevision(number))
        case 2: (compare.target, compare.operand) = (.mod, .modRevision(number))
        case 3: (compare.target, compare.operand) = (.lease, .lease(number % 6))
        default: (compare.target, compare.operand) = (.value, .value("v\(number * 30)".raw))
        }
        return compare
    }

    mutating func txn(depth: Int) -> TxnRequest {
        var request = TxnRequest()
        for _ in 0..<generator.below(3) { request.compare.append(compare()) }
        for _ in 0..<generator.below(4) { request.success.append(operation(depth: depth)) }
        for _ in 0..<generator.below(4) { request.failure.append(operation(depth: depth)) }
        return request
    }

    mutating func operation(depth: Int) -> RequestOperation {
        switch generator.below(depth > 0 ? 10 : 8) {
        case 0...3: return .put(put())
        case 4: return .deleteRange(deleteRequest(key()))
        case 5...7: return .range(rangeRequest())
        default: return .txn(txn(depth: depth - 1))
        }
    }

    mutating func step() throws {
        switch generator.below(100) {
        case 0..<40: checkPut()
        case 40..<52:
            let (start, end) = generator.chance(80) ? (key(), "") : bounds()
            let request = deleteRequest(start, end: end)
            let expected = model.delete(request)
            let result = member.apply(.deleteRange, encoded(request.encode))
            #expect(result.deletion?.deleted == Int64(expected))
        case 52..<70: try checkTxn()
        case 70..<74:
            let target = Int64(generator.below(Int(model.revision) + 2))
            // Mostly compact in small steps, or there would never be past revisions to read.
            let bounded = generator.chance(80) ? min(target, model.compacted + 5) : target
            #expect(member.compact(bounded).error == model.compact(bounded))
        case 74..<80:
            let id = Int64(1 + generator.below(5))
            #expect(member.grant(id).error == model.grant(id, ttl: 10))
        case 80..<83:
            let id = Int64(1 + generator.below(5))
            #expect(member.revoke(id).error == model.revoke(id))
        case 83..<86:
            let ids = [Int64(1 + generator.below(5)), Int64(1 + generator.below(5))]
            member.expire(ids)
            for id in ids { _ = model.revoke(id) }
        case 86..<90: _ = member.store.compactStep(budget: generator.below(6))
        case 90..<93:
            if views.count >= 4 { views.remove(at: generator.below(4)) }
            views.append((member.store.takeView(), model))
        case 93..<95: try roundTrip()
        default:
            for view in views { try checkRange(view.view.range, view.model) }
        }
        #expect(member.store.revision == model.revision)
        #expect(member.store.compactedRevision == model.compacted)
        try checkRange(member.rangeOutcome, model)
    }

    mutating func checkPut() {
        let request = put()
        let key = String(decoding: request.key, as: UTF8.self)
        var asking = request
        asking.prevKV = true
        let previous = model.value(key, at: model.revision)
        let expected = model.put(request)
        let result = member.put(asking)
        #expect(result.error == expected)
        if expected == nil { #expect(result.put?.previous.map(KV.init) == previous) }
    }

    mutating func checkTxn() throws {
        let request = txn(depth: 2)
        do throws(EtcdError) {
            try RequestValidation.check(request, maximumOperations: 128)
        } catch {
            let result = member.txn(request)
            #expect(result.error == error)
            return
        }
        let result = member.txn(request)
        switch model.txn(request) {
        case .failure(let error): #expect(result.error == error)
        case .success(let text): #expect(result.txn.map(describe) == text)
        }
    }

    mutating func checkRange(
        _ read: (RangeRequest) throws(EtcdError) -> RangeOutcome, _ model: Model
    ) throws {
        let request = rangeRequest()
        do throws(EtcdError) {
            let expected = try model.range(request)
            let outcome = try read(request)
            #expect(outcome.versions.map(KV.init) == expected.kvs)
            #expect(outcome.more == expected.more)
            #expect(outcome.count == Int64(expected.count))
        } catch {
            #expect(throws: error) { try model.range(request) }
            #expect(throws: error) { try read(request) }
        }
    }

    /// Checks a snapshot round trip, and sometimes continues with the decoded store.
    mutating func roundTrip() throws {
        let bytes = member.snapshot()
        let copy = Member(try decodeSnapshot(bytes, pieces: 1 + generator.below(5000)))
        #expect(copy.store.stateHash == member.store.stateHash)
        #expect(copy.store.logicalBytes == member.store.logicalBytes)
        #expect(copy.store.allLeases() == member.store.allLeases())
        #expect(try copy.store.hashKV(revision: 0) == member.store.hashKV(revision: 0))
        #expect(copy.snapshot() == bytes)
        for id in Int64(1)...5 {
            #expect(
                copy.store.keys(ofLease: id).map(KV.init)
                    == member.store.keys(ofLease: id).map(KV.init))
        }
        if generator.chance(50) { member = copy }
    }
}

extension ModelRun {
    /// Checks that the store's history has exactly the model's changes since the compaction.
    func checkHistory() {
        // Failing to decode the store's own snapshot should end the test run.
        let store = Member(try! decodeSnapshot(member.snapshot()))
        for (store, isTrimmed) in [(member, false), (store, true)] {
            let first = store.store.history.firstNumber(atOrAfter: model.compacted)
            let replayed = (first..<store.store.history.end).map {
                KV(KeyVersion(store.store.history[$0].version))
            }
            let expected = model.changes.filter { $0.kv.mod >= model.compacted }.map(\.kv)
            #expect(replayed == expected, "from a snapshot: \(isTrimmed)")
        }
    }
}

@Suite("The store compared with a reference model")
struct ModelTests {
    @Test(
        "random operations give the model's results, also through views and snapshots",
        arguments: 0..<24)
    func randomOperations(seed: Int) throws {
        var run = ModelRun(seed: UInt64(seed))
        for _ in 0..<400 { try run.step() }
        run.checkHistory()
    }

    @Test("the comparison detects a store that lost one change")
    func canary() {
        var run = ModelRun(seed: 1)
        _ = run.model.put(putRequest("k1", "v"))
        withKnownIssue {
            #expect(run.member.store.revision == run.model.revision)
        }
    }
}
