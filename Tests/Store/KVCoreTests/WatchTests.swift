import EtcdWire
import Testing

@testable import KVCore

@Suite("Watches: requests")
struct WatchRequestTests {
    @Test("the server assigns watch IDs per stream from 0, skipping those in use")
    func ids() {
        let watching = WatchFixture()
        #expect(watching.watch("a") == .created(watchID: 0))
        #expect(watching.watch("a", id: 1) == .created(watchID: 1))
        #expect(watching.watch("a") == .created(watchID: 2))
        #expect(watching.watch("a", stream: 2) == .created(watchID: 0))
        #expect(
            watching.take() == ["1/0@1 created", "1/1@1 created", "1/2@1 created", "2/0@1 created"])
    }

    @Test("a rejected create request gets a created and canceled response with ID -1 and a reason")
    func refused() {
        let watching = WatchFixture()
        watching.watch("a", id: 7)
        _ = watching.take()
        #expect(watching.watch("a", id: 7) == .rejected)
        #expect(watching.watch("a", start: -1) == .rejected)
        #expect(watching.watch("b", end: "a") == .rejected)
        #expect(watching.watch("b", end: "b") == .rejected)
        #expect(
            watching.take() == [
                "1/-1@1 created canceled 'mvcc: duplicate watch ID provided on the WatchStream'",
                "1/-1@1 created canceled '\(compactedText)'",
                "1/-1@1 created canceled 'mvcc: watcher range is empty'",
                "1/-1@1 created canceled 'mvcc: watcher range is empty'",
            ])
        #expect(watching.hub.watcherCount == 1)
    }

    @Test("a cancel request gets one response and frees the ID, and an unknown ID is ignored")
    func cancel() {
        let watching = WatchFixture()
        watching.watch("a", id: 7)
        watching.hub.cancel(stream: 1, watchID: 7, into: &watching.deliveries)
        watching.hub.cancel(stream: 1, watchID: 7, into: &watching.deliveries)
        watching.hub.cancel(stream: 9, watchID: 7, into: &watching.deliveries)
        watching.put("a")
        #expect(watching.take() == ["1/7@1 created", "1/7@1 canceled"])
        #expect(watching.watch("a", id: 7) == .created(watchID: 7))
    }

    @Test("a closed stream gets no more events, while other streams do")
    func close() {
        let watching = WatchFixture()
        watching.watch("a")
        watching.watch("a", end: "\0")
        watching.watch("a", start: 1)
        watching.watch("a", stream: 2)
        _ = watching.take()
        watching.hub.closeStream(1)
        watching.put("a")
        watching.catchUp()
        #expect(watching.take() == ["2/0@2 +a=v#2"])
        #expect(watching.hub.watcherCount == 1)
    }

    @Test("a closed stream is freed in steps, and gets nothing meanwhile")
    func sweep() {
        let watching = WatchFixture()
        for _ in 0..<2 * watching.hub.limits.sweptWatchers { watching.watch("a") }
        watching.watch("a", start: 1)
        watching.watch("a", stream: 2)
        _ = watching.take()
        watching.hub.closeStream(1)
        var steps = 0
        while watching.hub.needsSweep {
            steps += 1
            watching.hub.sweep()
            watching.put("a")
            watching.catchUp()
            #expect(watching.take() == ["2/0@\(steps + 1) +a=v#\(steps + 1)"])
        }
        #expect(steps == 3)
        #expect(watching.hub.watcherCount == 1)
    }

    @Test("a progress request gets a response only if every watcher of the stream is synced")
    func progress() {
        let watching = WatchFixture()
        watching.hub.progress(stream: 1, into: &watching.deliveries)
        watching.put("a")
        watching.watch("a")
        watching.watch("a", start: 1)
        _ = watching.take()
        watching.hub.progress(stream: 1, into: &watching.deliveries)
        #expect(watching.take() == [])
        watching.catchUp()
        watching.hub.progress(stream: 1, into: &watching.deliveries)
        #expect(watching.take() == ["1/1@2 +a=v#2", "1/-1@2 progress"])
    }

    @Test("before a stream ends, only current watches with a compacted position get progress")
    func resumption() {
        let watching = WatchFixture()
        watching.watch("quiet")
        watching.watch("busy")
        watching.watch("future", start: 100)
        for key in ["early", "other", "busy", "other"] { watching.put(key) }
        // Their responses have the newest revision, but a client resumes after its last event.
        watching.watch("early", start: 1)
        watching.watch("busy", start: 1)
        watching.catchUp()
        watching.watch("unsynced", start: 1)
        _ = watching.take()
        watching.hub.prepareResumption(of: 1, compactedRevision: 0, into: &watching.deliveries)
        #expect(watching.take() == [])
        watching.hub.prepareResumption(of: 1, compactedRevision: 4, into: &watching.deliveries)
        #expect(watching.take() == ["1/0@5 progress", "1/3@5 progress"])
    }

    @Test("no progress notification is below a watch's start revision minus one")
    func progressAhead() {
        let watching = WatchFixture()
        func progress() -> [String] {
            _ = watching.take()
            watching.hub.progress(stream: 1, into: &watching.deliveries)
            watching.hub.notifyProgress(into: &watching.deliveries)
            return watching.take()
        }
        watching.watch("a", start: 4, progressNotify: true)
        watching.watch("a", start: 100, progressNotify: true)
        watching.put("b")
        #expect(progress() == [])
        watching.put("b")
        #expect(progress() == ["1/0@3 progress"])
        watching.hub.cancel(stream: 1, watchID: 1, into: &watching.deliveries)
        #expect(progress() == ["1/-1@3 progress", "1/0@3 progress"])
    }

    @Test("progress notifications go to idle, synced watches that requested them")
    func progressNotify() {
        let watching = WatchFixture()
        watching.watch("a", progressNotify: true)
        watching.watch("b", progressNotify: true)
        watching.watch("c")
        watching.put("a")
        _ = watching.take()
        watching.hub.notifyProgress(into: &watching.deliveries)
        #expect(watching.take() == ["1/1@2 progress"])
        watching.hub.notifyProgress(into: &watching.deliveries)
        #expect(watching.take() == ["1/1@2 progress", "1/0@2 progress"])
    }
}

@Suite("Watches: events")
struct WatchEventTests {
    @Test("an empty key is the smallest key")
    func emptyKey() {
        let watching = WatchFixture()
        watching.watch("", end: "\0")
        watching.put("a")
        #expect(watching.take().last == "1/0@2 +a=v#2")
    }

    @Test("key and range watches get the puts and deletions of their keys, and no others")
    func matching() {
        let watching = WatchFixture()
        watching.watch("b")
        watching.watch("a", end: "c")
        watching.watch("b", end: "\0")
        _ = watching.take()
        watching.put("a")
        watching.put("c")
        watching.delete("b")
        watching.put("b")
        watching.delete("b")
        #expect(
            watching.take().sorted() == [
                "1/0@4 +b=v#4", "1/0@5 -b#5", "1/1@2 +a=v#2", "1/1@4 +b=v#4", "1/1@5 -b#5",
                "1/2@3 +c=v#3", "1/2@4 +b=v#4", "1/2@5 -b#5",
            ])
    }

    @Test("all events of one revision are in one response, in the order of the transaction")
    func oneRevision() {
        let watching = WatchFixture()
        watching.watch("a", end: "z")
        watching.put("b")
        _ = watching.take()
        watching.member.txn(
            txnRequest(then: [
                .put(putRequest("c", "1")), .deleteRange(deleteRequest("b")),
                .put(putRequest("a", "2")),
            ]))
        watching.publish()
        #expect(watching.take() == ["1/0@3 +c=1#3 -b#3 +a=2#3"])
    }

    @Test("filters omit puts or deletions, and nothing is sent if all events are filtered")
    func filters() {
        let watching = WatchFixture()
        watching.watch("a", filters: .noPut)
        watching.watch("a", filters: .noDelete)
        watching.watch("a", filters: [.noPut, .noDelete])
        _ = watching.take()
        watching.put("a")
        watching.delete("a")
        #expect(watching.take() == ["1/1@2 +a=v#2", "1/0@3 -a#3"])
    }

    @Test("prev_kv is the previous value, and is absent for a new key or a compacted value")
    func previous() {
        let watching = WatchFixture()
        watching.watch("a", prevKV: true)
        watching.put("a", "1")
        watching.put("a", "2")
        watching.delete("a")
        watching.put("a", "3")
        #expect(
            watching.take().dropFirst() == [
                "1/0@2 +a=1#2", "1/0@3 +a=2#3<a=1#2", "1/0@4 -a#4<a=2#3", "1/0@5 +a=3#5",
            ])
        watching.member.compact(3)
        watching.watch("a", start: 3, prevKV: true)
        watching.catchUp()
        #expect(watching.take().last == "1/1@5 +a=2#3 -a#4<a=2#3 +a=3#5")
    }

    @Test("a change's event is encoded once for all watches with the same options")
    func sharedEncoding() {
        let watching = WatchFixture()
        for _ in 0..<3 { watching.watch("a") }
        watching.deliveries = []
        watching.put("a", String(repeating: "x", count: 100))
        let addresses = watching.deliveries.compactMap { delivery -> UnsafeRawPointer? in
            guard case .events(let events, _) = delivery.kind else { return nil }
            return events[chunk: 0].withUnsafeBytes { $0.baseAddress }
        }
        #expect(addresses.count == 3 && Set(addresses).count == 1)
    }

    @Test("with fragment set, a large revision is split and all parts but the last are marked")
    func fragments() {
        let watching = WatchFixture { $0.fragmentBytes = 100 }
        watching.watch("a", end: "z", fragment: true)
        watching.watch("a", end: "z")
        _ = watching.take()
        let value = String(repeating: "x", count: 30)
        watching.member.txn(
            txnRequest(then: ["a", "b", "c", "d", "e"].map { .put(putRequest($0, value)) }))
        watching.publish()
        let lines = watching.take().map { $0.replacing(value, with: "") }
        #expect(
            lines == [
                "1/0@2 fragment +a=#2 +b=#2", "1/0@2 fragment +c=#2 +d=#2", "1/0@2 +e=#2",
                "1/1@2 +a=#2 +b=#2 +c=#2 +d=#2 +e=#2",
            ])
    }

    @Test("each lease of an expiry is delivered as a revision of its own")
    func expiry() {
        let watching = WatchFixture()
        watching.watch("a", end: "z")
        for id in Int64(1)...2 {
            watching.member.grant(id)
            watching.member.put("k\(id)", lease: id)
        }
        watching.publish()
        _ = watching.take()
        watching.member.expire([2, 1])
        watching.publish()
        #expect(watching.take() == ["1/0@4 -k2#4", "1/0@5 -k1#5"])
    }
}
