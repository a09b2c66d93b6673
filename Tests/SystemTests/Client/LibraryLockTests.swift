import Foundation
import KVClient
import MartletProcessSupport
import Synchronization
import Testing

@Suite("Locks and leadership in an application", .serialized, .failsOnHang)
struct LibraryLockTests {
    @Test("a cancelled holder keeps its lock until its closure has returned")
    func cancelledHolder() async throws {
        let store = try await LibraryCluster()
        let client = try store.app()
        let started = Latch()
        let finished = Latch()
        let holder = Task {
            try await client.withLock("lock", ttlSeconds: 5) { _ in
                started.open()
                await Task { await finished.wait() }.value
                return Task.isCancelled
            }
        }
        await started.wait()
        holder.cancel()
        await #expect(throws: LockTimeoutError.self) {
            try await client.withLock("lock", timeout: .seconds(7)) { _ in }
        }
        finished.open()
        #expect(try await holder.value)
        #expect(try await store.root.leader(of: "lock") == nil)
    }

    @Test(
        "with every core busy, a holder logs in and renews, and is cancelled in an outage", .alone)
    func busyHolder() async throws {
        let store = try await LibraryCluster(["--auth-token-ttl=1"])
        let server = try store.cluster.processIdentifier(0)
        let client = try store.app()
        let hasOutlivedTTL = Atomic(false)
        let loss = await #expect(throws: LockLostError.self) {
            try await client.withLock("lock", ttlSeconds: 4) { _ in
                let start = ContinuousClock.now
                await withDiscardingTaskGroup { group in
                    for _ in 0...ProcessInfo.processInfo.activeProcessorCount {
                        group.addTask { @Sendable in
                            guard Self.compute(until: start + .seconds(5)) else { return }
                            if !hasOutlivedTTL.exchange(true, ordering: .relaxed) {
                                kill(server, SIGKILL)
                            }
                            #expect(!Self.compute(until: start + hangLimit))
                        }
                    }
                }
            }
        }
        let wasRenewed = hasOutlivedTTL.load(ordering: .relaxed)
        #expect(wasRenewed && loss?.cause != nil)
        withExtendedLifetime(store) {}
    }

    /// Returns false if the task is cancelled first.
    private static func compute(until end: ContinuousClock.Instant) -> Bool {
        while .now < end, !Task.isCancelled { sched_yield() }
        return !Task.isCancelled
    }

    @Test(
        "a leader campaigns again after an error of its job, and after a loss once it has stopped")
    func leadership() async throws {
        let store = try await LibraryCluster()
        let terms = Mutex<[LockHandle]>([])
        let mayStop = Latch()
        let leadership = Leadership(of: "seat", try store.app(), value: "a") { lock in
            terms.withLock { $0.append(lock) }
            if terms.withLock({ $0.count }) == 1 { throw KVClientError.clientShutDown }
            await Task { await mayStop.wait() }.value
            try await Task.sleep(for: beyondHangLimit)
        }
        async let _: Void = leadership.run()
        try await eventually("the second term") { terms.withLock { $0.count } == 2 }
        #expect(leadership.isLeader)
        _ = try await store.root.leaseRevoke(terms.withLock { $0[1].leaseID })
        try await eventually("the loss") { !leadership.isLeader }
        #expect(try await store.root.leader(of: "seat") == nil)
        mayStop.open()
        try await eventually("the third term") { leadership.isLeader }
        #expect(try await store.root.leader(of: "seat")?.valueText == "a")
    }
}
