import EtcdWire
import Testing

@testable import KVCore

@Suite("Publishing large revisions in steps")
struct WatchStepTests {
    private static let keys = (10..<30).map { "k\($0)" }

    private func putAll(_ watching: WatchFixture) {
        watching.member.txn(txnRequest(then: Self.keys.map { .put(putRequest($0, "v")) }))
    }

    private func events(at revision: Int) -> String {
        Self.keys.map { "+\($0)=v#\(revision)" }.joined(separator: " ")
    }

    private func step(_ watching: WatchFixture) -> WatchHub.CatchUpResult {
        watching.hub.catchUp(
            store: watching.member.store, maxBytes: 1 << 20, into: &watching.deliveries)
    }

    /// A watcher that has replayed 3 of the 20 changes of revision 2.
    private func suspended() -> WatchFixture {
        let watching = WatchFixture { $0.changes = 3 }
        putAll(watching)
        watching.publish()
        watching.watch("k", end: "l", start: 2)
        #expect(step(watching) == .more)
        #expect(watching.take() == ["1/0@2 created"])
        return watching
    }

    @Test("a replay can stop within a revision, and delivers the revision whole at the end")
    func replay() {
        let watching = suspended()
        watching.put("k")
        for _ in 0..<5 { #expect(step(watching) == .more) }
        #expect(watching.take().isEmpty)
        watching.catchUp()
        #expect(watching.take() == ["1/0@2 \(events(at: 2))", "1/0@3 +k=v#3"])
    }

    @Test("a suspended replay survives a pause and a replaced store", arguments: [false, true])
    func interrupted(isReplaced: Bool) {
        let watching = suspended()
        watching.hub.pause(stream: 1)
        #expect(step(watching) == .synced)
        if isReplaced { watching.storeReplaced() }
        watching.hub.resume(stream: 1)
        watching.catchUp()
        #expect(watching.take() == ["1/0@2 \(events(at: 2))"])
    }

    @Test(
        "a compaction past a suspended replay cancels the watch without sending a partial revision")
    func compacted() {
        let watching = suspended()
        watching.put("k")
        watching.member.compact(3)
        watching.catchUp()
        #expect(watching.take() == ["1/0@3 canceled compact=3 '\(compactedText)'"])
    }

    @Test("revisions are matched in steps, also for watchers that join meanwhile")
    func manyChanges() {
        let watching = WatchFixture { $0.visits = 8 }
        watching.watch("k", end: "l")
        putAll(watching)
        putAll(watching)
        watching.publishFirstStep()
        watching.watch("k", end: "l", stream: 2, start: 3)
        watching.watch("k", end: "l", stream: 3)
        #expect(step(watching) == .more)
        #expect(watching.take() == ["1/0@1 created", "2/0@3 created", "3/0@3 created"])
        watching.finishSteps()
        #expect(watching.take() == ["1/0@2 \(events(at: 2))", "1/0@3 \(events(at: 3))"])
        watching.catchUp()
        #expect(watching.take() == ["2/0@3 \(events(at: 3))"])
    }

    /// Returns a hub in which six streams watch one key, after `steps` steps of publishing a put.
    private func fannedOut(steps: Int) -> WatchFixture {
        let watching = WatchFixture { $0.visits = 2 }
        for stream in 1...6 as ClosedRange<UInt64> { watching.watch("k", stream: stream) }
        _ = watching.take()
        watching.member.put("k")
        watching.publishFirstStep()
        for _ in 1..<steps { watching.step() }
        #expect(watching.hub.isBusy == true)
        return watching
    }

    @Test(
        "streams that pause, close or cancel within a fan-out do not affect the others",
        arguments: 1...5)
    func interruptedFanOut(steps: Int) {
        let watching = fannedOut(steps: steps)
        watching.hub.pause(stream: 4)
        watching.hub.closeStream(5)
        watching.hub.sweep()
        watching.hub.cancel(stream: 6, watchID: 0, into: &watching.deliveries)
        watching.finishSteps()
        #expect(watching.take().sorted() == (1...3).map { "\($0)/0@2 +k=v#2" } + ["6/0@2 canceled"])
        watching.hub.resume(stream: 4)
        watching.catchUp()
        #expect(watching.take() == ["4/0@2 +k=v#2"])
    }

    @Test("a progress notification waits for the end of a fan-out", arguments: 1...6)
    func progressWaits(steps: Int) {
        let watching = fannedOut(steps: steps)
        watching.hub.progress(stream: 6, into: &watching.deliveries)
        watching.finishSteps()
        #expect(watching.take() == (1...6).map { "\($0)/0@2 +k=v#2" } + ["6/-1@2 progress"])
    }

    @Test("replacing the store during a fan-out delivers each event once", arguments: 1...6)
    func replacedInFanOut(steps: Int) throws {
        let watching = fannedOut(steps: steps)
        for value in ["w", "x"] {
            watching.member.put("k", value)
            watching.member.store = try decodeSnapshot(watching.member.snapshot())
            watching.storeReplaced()
        }
        watching.finishSteps()
        watching.catchUp()
        let lines = watching.take()
        for stream in 1...6 {
            let events = lines.filter { $0.hasPrefix("\(stream)/") }
                .flatMap { $0.split(separator: " ").dropFirst() }
            #expect(events == ["+k=v#2", "+k=w#3", "+k=x#4"])
        }
    }

    @Test("a progress round notifies each remaining watcher once", arguments: 0..<8)
    func progressRound(canceled: Int64) {
        let watching = WatchFixture { $0.visits = 3 }
        for _ in 0..<8 { watching.watch("k", progressNotify: true) }
        _ = watching.take()
        watching.hub.notifyProgress(into: &watching.deliveries)
        #expect(watching.deliveries.count == 3)
        watching.hub.cancel(stream: 1, watchID: canceled, into: &watching.deliveries)
        watching.finishSteps()
        let others = watching.take().filter { !$0.hasPrefix("1/\(canceled)@") }
        #expect(others.sorted() == (0..<8).filter { $0 != canceled }.map { "1/\($0)@1 progress" })
    }

    @Test("watchers fall back to catching up once the event budget is used up")
    func matchLimit() {
        let watching = WatchFixture { $0.fanOutEvents = 30 }
        for stream in 1...3 as ClosedRange<UInt64> { watching.watch("k", end: "l", stream: stream) }
        _ = watching.take()
        putAll(watching)
        putAll(watching)
        watching.publish()
        #expect(watching.take() == (1...3).map { "\($0)/0@2 \(events(at: 2))" })
        watching.catchUp()
        #expect(watching.take().sorted() == (1...3).map { "\($0)/0@3 \(events(at: 3))" })
    }

    @Test("a large message is encoded without copying most of its events")
    func pieces() throws {
        let watching = WatchFixture()
        watching.watch("k", end: "l")
        let value = String(repeating: "v", count: 10_000)
        watching.member.txn(txnRequest(then: Self.keys.map { .put(putRequest($0, value)) }))
        watching.publish()
        let delivery = try #require(watching.deliveries.last)
        let header = ResponseHeader(clusterID: 1, memberID: 2, raftTerm: 3)
        let (cut, whole) = (
            delivery.encode(header, headBytes: 1), delivery.encode(header, headBytes: 1 << 20)
        )
        #expect(cut.rest.count == 3 && WatchResponse.hasEventsOrCancellation(cut.head))
        #expect(whole.rest.isEmpty && cut.bytes == whole.head && cut.byteCount == whole.head.count)
    }
}
