import EtcdWire
import HTTP2
import NIOCore
import SwiftProtobuf

extension KVClient {
    /// Makes a call of one message each way, at the endpoint that answered last or at the others.
    ///
    /// - Parameters:
    ///   - effect: whether the call may be repeated.
    ///   - endpoint: the index of the only endpoint to ask; nil for any.
    func call<Response: Message>(
        _ method: RPCMethod, _ request: some Message, effect: CallEffect, at endpoint: Int? = nil,
        timeout: Duration? = nil
    ) async throws(KVClientError) -> Response {
        let message: [UInt8] = Self.encode(request)
        let deadline = ContinuousClock.now + (timeout ?? configuration.commandTimeout)
        var backoff = Backoff()
        var earlierFailure: KVClientError?
        while true {
            let first = await pool.preferred
            let order =
                endpoint.map { [$0] }
                ?? pool.endpoints.indices.map { (first + $0) % pool.endpoints.count }
            var lastError: KVClientError?
            var isReachable = false
            for (position, index) in order.enumerated() {
                let remaining = deadline - .now
                guard remaining > .zero, !Task.isCancelled else { break }
                // A read leaves time for another endpoint, in case that this one is frozen.
                let share = effect == .reads && order.count > 1 ? remaining / 2 : remaining
                do {
                    // Silent servers together leave time for those behind them.
                    let answer = try await attempt(
                        method, message, effect: effect, at: index, timeout: share,
                        patience: remaining / (order.count - position))
                    if endpoint == nil, index != first { await pool.prefer(index) }
                    return try decode(answer, from: index)
                } catch {
                    switch error {
                    case .ends(let cause): throw cause
                    case .noConnection(let cause): lastError = cause
                    case .repeats(let cause):
                        configuration.logger?.debug(
                            "request failed and can be retried",
                            metadata: ["method": "\(method)", "error": "\(cause)"])
                        lastError = cause
                        isReachable = true
                    }
                }
            }
            if Task.isCancelled { throw .cancelledByCaller }
            var failure = lastError ?? timedOut(effect)
            // A retry that ran out of time says less than the refusal before it.
            if failure.kind == .timedOut, let earlierFailure { failure = earlierFailure }
            earlierFailure = failure
            let pause = backoff.next()
            guard isReachable, ContinuousClock.now + pause + Self.shortestRetry < deadline else {
                throw failure
            }
            try? await Task.sleep(for: pause)
        }
    }

    /// With less time left, a retry would turn a write's known failure into an unknown outcome.
    private static let shortestRetry: Duration = .milliseconds(50)

    private func timedOut(_ effect: CallEffect) -> KVClientError {
        KVClientError(
            .timedOut, cause: "no answer within \(configuration.commandTimeout)",
            remedy: "raise the timeout, or look at the server's log")
    }

    private func decode<Response: Message>(
        _ bytes: [UInt8], from index: Int
    ) throws(FailedTry) -> Response {
        do {
            return try Self.decode(bytes, endpoint: pool.endpoints[index])
        } catch {
            throw .ends(error)
        }
    }

    static func encode(_ message: some Message) -> [UInt8] {
        do {
            return try message.serializedBytes()
        } catch {
            preconditionFailure("a message without required fields can't be encoded: \(error)")
        }
    }

    static func decode<Response: Message>(
        _ bytes: [UInt8], endpoint: Endpoint
    ) throws(KVClientError) -> Response {
        do {
            return try Response(serializedBytes: bytes)
        } catch {
            throw KVClientError(
                .invalidAnswer, endpoint: endpoint.description,
                cause: "the answer is no valid message: \(error)",
                remedy: "is this an etcd v3 server?")
        }
    }
}

/// Growing pauses between tries, spread so that many clients don't come back at the same moment.
struct Backoff {
    private static let firstMilliseconds = 50.0
    private static let lastMilliseconds = 1_000.0
    private var milliseconds = firstMilliseconds

    /// The next pause.
    mutating func next() -> Duration {
        defer { milliseconds = min(milliseconds * 2, Self.lastMilliseconds) }
        return .milliseconds(milliseconds * Double.random(in: 0.75...1.25))
    }
}
