import KVClient
import Testing

@testable import KVRollouts

@Suite("A subscriber's backlog") struct BacklogTests {
    @Test("each part of a backlog is applied")
    func parts() {
        var view = SubscriberView(Subscriber(name: "a"), .prefix(""))
        view.replaceStable(with: [], revision: 1)
        for revision: Int64 in 2...3 {
            var event = Etcd.Event()
            event.kv.key = "key".kvBytes
            event.kv.value = "\(revision)".kvBytes
            event.kv.modRevision = revision
            view.applyStable([event])
            #expect(view.takeChanges() == [event])
            #expect(view.newestRevision == revision)
        }
    }

    @Test("a watch waits while its updates are not taken")
    func bound() async {
        let limit = SubscriberWatches.Outlet.maxPendingUpdates
        let (updates, queue) = AsyncStream<SubscriberWatches.Update>.makeStream()
        let watching = Task {
            var outlet = SubscriberWatches.Outlet(origin: .stable, queue: queue)
            while !Task.isCancelled { await outlet.send(.resumed) }
            queue.finish()
        }
        var count = 0
        for await _ in updates {
            count += 1
            if count == limit { watching.cancel() }
        }
        #expect(count == limit)
    }
}
