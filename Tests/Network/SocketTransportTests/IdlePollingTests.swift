import Glibc
import MartletProcessSupport
import NIOCore
import Synchronization
import Testing

@testable import MartletSocketTransport

@Suite("Busy-polling before sleeping")
struct IdlePollingTests {
    private static let limit = TimeAmount.microseconds(100)

    /// Returns the state after frequent work, in which the loop polls.
    private func busy() -> IdlePolling {
        var polling = IdlePolling(limit: Self.limit)
        for _ in 0..<8 {
            #expect(polling.time == .zero)
            polling.waited(.microseconds(50))
        }
        #expect(polling.time == Self.limit)
        return polling
    }

    @Test("heartbeats and their responses alone do not start polling")
    func rest() {
        var polling = busy()
        for _ in 0..<100 {
            polling.waited(.milliseconds(100))
            for _ in 0..<6 {
                polling.waited(.microseconds(50))
                #expect(polling.time == .zero)
            }
        }
    }

    @Test("polling continues as long as waits stay short")
    func work() {
        var polling = busy()
        for _ in 0..<1_000 {
            polling.yielded(for: .microseconds(900))
            polling.waited(.milliseconds(9))
            #expect(polling.time == Self.limit)
        }
    }

    @Test("polling pauses for 64 waits when other threads are CPU-bound")
    func crowd() {
        var polling = busy()
        polling.yielded(for: .milliseconds(2))
        for _ in 0..<64 {
            #expect(polling.time == .zero)
            polling.waited(.microseconds(50))
        }
        #expect(polling.time == Self.limit)
    }

    @Test("a limit of zero disables polling")
    func never() {
        var polling = IdlePolling(limit: .zero)
        for _ in 0..<100 { polling.waited(.microseconds(1)) }
        #expect(polling.time == .zero)
    }

    /// Returns a loop that has been busy, so that it polls before it sleeps.
    private func busyLoop(polling limit: TimeAmount) async throws -> SocketLoop {
        let loop = SocketLoop(idlePolling: limit)
        for _ in 0..<100 {
            try await loop.scheduleTask(in: .microseconds(1)) {}.futureResult.get()
        }
        return loop
    }

    @Test("timers and tasks from other threads run while the loop polls", .failsOnHang)
    func looking() async throws {
        // Work that polling missed would wait until the polling ends.
        let loop = try await busyLoop(polling: TimeAmount(beyondHangLimit))
        try await loop.submit {}.get()
        let start = NIODeadline.now()
        try await loop.scheduleTask(in: .milliseconds(3)) {}.futureResult.get()
        #expect(NIODeadline.now() >= start + .milliseconds(3))
        try await loop.shutdownGracefully()
    }

    @Test("an idle loop uses almost no CPU time")
    func restingLoop() async throws {
        let loop = try await busyLoop(polling: .milliseconds(20))
        @Sendable func processorTime() -> Int {
            var time = timespec()
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
            return time.tv_sec * 1_000_000_000 + time.tv_nsec
        }
        let before = try await loop.submit { processorTime() }.get()
        for _ in 0..<10 {
            try await loop.scheduleTask(in: .milliseconds(50)) {}.futureResult.get()
        }
        let spent = try await loop.submit { processorTime() }.get() - before
        // One poll may have been in progress. Ten polls would take 200 ms.
        #expect(spent < 60_000_000)
        try await loop.shutdownGracefully()
    }
}
