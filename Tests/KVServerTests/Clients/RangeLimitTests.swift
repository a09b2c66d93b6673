import EtcdMessages
import EtcdWire
import KVCore
import MartletHTTP2
import NIOCore
import Testing

@testable import KVServer

/// Checks on a simulated clock that the timeouts of large ranges end exactly the requests that
/// exceed them.
@Suite("Timeouts of large ranges")
struct RangeLimitTests {
    /// Enough keys for a response of several chunks, so that each step waits for the client.
    private static let manyKeys = 1_000
    /// Enough keys to exceed the stream's window, but not one chunk.
    private static let someKeys = 200

    private static let second = TimeAmount.seconds(1)

    private static func expectCutOff(
        _ outcome: ClientCore.Outcome, _ code: GRPCStatusCode,
        _ place: SourceLocation = #_sourceLocation
    ) {
        guard case .failed(let error) = outcome else {
            Issue.record("the stream was not reset: \(outcome)", sourceLocation: place)
            return
        }
        #expect(error.status.code == code, sourceLocation: place)
    }

    private static func expectEverything(
        _ response: (message: [UInt8]?, outcome: ClientCore.Outcome), keys: Int
    ) throws {
        #expect(response.outcome == .responded(.ok, trailers: []))
        let message = try #require(response.message)
        #expect(try Etcdserverpb_RangeResponse(serializedBytes: message).kvs.count == keys)
    }

    // MARK: - Stalled clients

    @Test("the stream is reset if the client stops reading for a minute")
    func stalled() async throws {
        let harness = try await RangeHarness(keys: Self.manyKeys)
        let call = try await harness.sendRange()
        try await harness.await(bytes: RangeHarness.windowBytes)
        await harness.advance(RangeStreams.stallLimit)
        #expect(try await harness.failure(of: call) == nil)
        await harness.advance(Self.second)
        #expect(try await harness.failure(of: call)?.error == .tooManyRequests)
        Self.expectCutOff(try await harness.readAll(call).outcome, .resourceExhausted)
        #expect(try await harness.isIdle)
        try await harness.close()
    }

    @Test("a slow client that keeps making progress receives the whole range")
    func slow() async throws {
        let harness = try await RangeHarness(keys: Self.manyKeys)
        let call = try await harness.sendRange()
        for _ in 0..<6 {
            await harness.advance(RangeStreams.stallLimit - Self.second)
            try await harness.readSome(of: call)
        }
        #expect(try await !harness.isFullyQueued(call))
        try Self.expectEverything(try await harness.readAll(call), keys: Self.manyKeys)
        #expect(try await harness.isIdle)
        try await harness.close()
    }

    @Test("the stream is reset if the client leaves the last chunk unread for a minute")
    func stalledAtTheEnd() async throws {
        let harness = try await RangeHarness(keys: Self.someKeys)
        let call = try await harness.sendRange()
        try await harness.await(bytes: RangeHarness.windowBytes)
        #expect(try await harness.isFullyQueued(call))
        await harness.advance(RangeStreams.stallLimit)
        #expect(try await !harness.isIdle)
        await harness.advance(Self.second)
        #expect(try await harness.isIdle)
        Self.expectCutOff(try await harness.readAll(call).outcome, .resourceExhausted)
        try await harness.close()
    }

    @Test("a client that reads the last chunk just within the stall timeout receives it")
    func slowAtTheEnd() async throws {
        let harness = try await RangeHarness(keys: Self.someKeys)
        let call = try await harness.sendRange()
        try await harness.await(bytes: RangeHarness.windowBytes)
        await harness.advance(RangeStreams.stallLimit)
        try Self.expectEverything(try await harness.readAll(call), keys: Self.someKeys)
        #expect(try await harness.isIdle)
        try await harness.close()
    }

    // MARK: - Deadlines

    @Test("a sorted range is reset after a minute even if its client keeps reading")
    func sorted() async throws {
        let harness = try await RangeHarness(keys: Self.manyKeys)
        var request = RangeHarness.all
        request.sortOrder = .descend
        request.sortTarget = .value
        let call = try await harness.sendRange(request)
        for _ in 0..<3 {
            await harness.advance(.nanoseconds(RangeStreams.sortedLimit.nanoseconds / 3))
            try await harness.readSome(of: call)
        }
        #expect(try await harness.failure(of: call) == nil)
        await harness.advance(Self.second)
        let failure = try #require(try await harness.failure(of: call))
        #expect(failure.error == .tooManyRequests)
        #expect(failure.detail.contains("sorted"))
        Self.expectCutOff(try await harness.readAll(call).outcome, .resourceExhausted)
        try await harness.close()
    }

    @Test("the stream is reset if the client's deadline expires during the response")
    func deadline() async throws {
        let harness = try await RangeHarness(keys: Self.manyKeys)
        let call = try await harness.sendRange(timeout: .seconds(5))
        try await harness.await(bytes: RangeHarness.windowBytes)
        await harness.advance(.seconds(4))
        #expect(try await harness.failure(of: call) == nil)
        await harness.advance(Self.second)
        #expect(try await harness.failure(of: call)?.error == .deadlineExceeded)
        // The reset code is CANCEL, which clients report as an exceeded deadline.
        Self.expectCutOff(try await harness.readAll(call).outcome, .canceled)
        #expect(try await harness.isIdle)
        try await harness.close()
    }

    @Test("queued ranges fail at their deadline even if the thread has not started them")
    func deadlineBeforeItsTurn() async throws {
        let harness = try await RangeHarness(keys: Self.manyKeys)
        var calls: [UInt64] = []
        for _ in 0..<200 { calls.append(try await harness.sendRange(timeout: .seconds(5))) }
        await harness.advance(.seconds(5))
        for call in calls {
            #expect(try await harness.failure(of: call)?.error == .deadlineExceeded)
        }
        try await harness.close()
    }

    @Test("a range counts as open until its last bytes are written to the socket")
    func busyConnection() async throws {
        let harness = try await RangeHarness(keys: 3)
        try await harness.setSocketLate(true)
        for _ in 0..<10 {
            let call = try await harness.sendRange()
            await harness.settle(call)
            #expect(try await harness.failure(of: call) == nil)
        }
        #expect(try await !harness.isIdle)
        try await harness.setSocketLate(false)
        #expect(try await harness.isIdle)
        try await harness.close()
    }
}
