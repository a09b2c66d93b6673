import EtcdWire
import MartletProcessSupport
import Testing

@testable import KVClient
@testable import MartletHTTP2

@Suite("Retries and failover")
struct FailoverTests {
    private func failed(
        _ reach: GRPCCallError.Reach, _ code: GRPCStatusCode, _ effect: CallEffect,
        _ message: String = "x"
    ) -> FailedAttempt {
        FailedAttempt(
            GRPCCallError(reach: reach, status: GRPCStatus(code, message)), effect: effect,
            endpoint: "e")
    }

    private func isRepeated(_ failed: FailedAttempt) -> Bool {
        switch failed {
        case .retryable, .noConnection: true
        case .permanent: false
        }
    }

    @Test("a request that was never sent is retried, even a write")
    func neverSent() {
        #expect(isRepeated(failed(.neverSent, .unavailable, .writes)))
        #expect(isRepeated(failed(.neverSent, .unavailable, .reads)))
    }

    @Test("a write that may have arrived is not retried, and reports an unknown outcome")
    func openWrite() {
        for code in [GRPCStatusCode.unavailable, .deadlineExceeded, .canceled, .internal] {
            let result = failed(.outcomeUnknown, code, .writes)
            #expect(!isRepeated(result))
            #expect(result.cause.kind == .outcomeUnknown)
            #expect(result.cause.description.contains("outcome unknown"))
        }
    }

    @Test("a read that may have arrived is retried")
    func openRead() {
        #expect(isRepeated(failed(.outcomeUnknown, .unavailable, .reads)))
    }

    @Test("a server-side timeout gives a write an unknown outcome, and a read is retried")
    func answeredTimeout() {
        let text = EtcdError.timeoutDueToLeaderFailure.message
        #expect(failed(.answered, .unavailable, .writes, text).cause.kind == .outcomeUnknown)
        #expect(isRepeated(failed(.answered, .unavailable, .reads, text)))
    }

    @Test("a write rejected for lack of a leader fails definitely and is not retried")
    func noLeader() {
        let result = failed(.answered, .unavailable, .writes, EtcdError.noLeader.message)
        #expect(!isRepeated(result))
        #expect(result.cause.kind == .refused(.unavailable))
    }

    @Test(
        "a request that the server rejected as invalid is never retried",
        arguments: [
            GRPCStatusCode.invalidArgument, .notFound, .outOfRange, .resourceExhausted,
            .failedPrecondition, .permissionDenied, .unimplemented,
        ])
    func judged(code: GRPCStatusCode) {
        for effect in [CallEffect.reads, .writes] {
            let result = failed(.answered, code, effect)
            #expect(!isRepeated(result))
            #expect(result.cause.kind == .refused(code))
        }
    }

    @Test("an error names the endpoint, the cause, the server's detail and the remedy")
    func text() {
        let error = GRPCCallError(
            reach: .answered, status: GRPCStatus(EtcdError.compacted),
            trailers: [ResponseField(name: "martlet-detail", value: "node n2: at 7")])
        let text = FailedAttempt(error, effect: .reads, endpoint: "h:1").cause.description
        #expect(
            text == "h:1: etcdserver: mvcc: required revision has been compacted (node n2: at 7); "
                + "use a newer revision")
    }

    @Test("the backoff grows up to a limit")
    func backoff() {
        var backoff = Backoff()
        let pauses = (0..<20).map { _ in backoff.next() }
        #expect(pauses[0] < .milliseconds(70))
        #expect(pauses.allSatisfy { $0 <= .milliseconds(1_250) })
        #expect(pauses[19] >= .milliseconds(750))
    }

    @Test(
        "a client that reaches no endpoint fails immediately with the connection error",
        .failsOnHang)
    func unreachable() async throws {
        let client = KVClient(
            KVClientConfiguration(
                endpoints: try Endpoint.list("127.0.0.1:1,127.0.0.1:2"),
                dialTimeout: beyondHangLimit, commandTimeout: beyondHangLimit))
        let error = await #expect(throws: KVClientError.self) {
            try await client.put([1], [2])
        }
        #expect(error?.kind == .unreachable)
        #expect(error?.description.contains("Connection refused") == true)
        await client.shutdown()
    }
}
