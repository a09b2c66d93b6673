import EtcdWire
import HTTP2
import NIOCore
import Settings
import SwiftProtobuf

extension KVClient {
    /// Sends a unary request to the preferred endpoint, and fails over to the others.
    ///
    /// - Parameters:
    ///   - effect: decides whether the request can be retried.
    ///   - endpoint: the index of the only endpoint to use; nil for any.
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
                // A read reserves half of its time for another endpoint, in case this one is
                // frozen.
                let share = effect == .reads && order.count > 1 ? remaining / 2 : remaining
                do {
                    // Divide the dial time, so that unresponsive endpoints cannot use up the share
                    // of later ones.
                    let response = try await attempt(
                        method, message, effect: effect, at: index, timeout: share,
                        waitLimit: remaining / (order.count - position))
                    if endpoint == nil, index != first { await pool.prefer(index) }
                    return try decode(response, from: index)
                } catch {
                    switch error {
                    case .permanent(let cause):
                        throw explain(cause, needs: RequiredPermissions.describe(method, request))
                    case .noConnection(let cause): lastError = cause
                    case .retryable(let cause):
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
            // An earlier rejection is more informative than the timeout of its retry.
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
            .timedOut,
            cause: "no response within \(GoDuration.text(rounding: configuration.commandTimeout))",
            remedy: "raise the timeout, or check the server's log")
    }

    private func decode<Response: Message>(
        _ bytes: [UInt8], from index: Int
    ) throws(FailedAttempt) -> Response {
        do {
            return try Self.decode(bytes, endpoint: pool.endpoints[index])
        } catch {
            throw .permanent(error)
        }
    }

    static func encode(_ message: some Message) -> [UInt8] {
        do {
            return try message.serializedBytes()
        } catch {
            preconditionFailure("cannot encode a message that has no required fields: \(error)")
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
                cause: "cannot decode the response: \(error)",
                remedy: "check that the endpoint serves the etcd v3 API")
        }
    }
}

/// Exponential backoff with jitter, so that many clients do not retry at the same time.
struct Backoff {
    private static let firstMilliseconds = 50.0
    private static let lastMilliseconds = 1_000.0
    private var milliseconds = firstMilliseconds

    /// Returns the next delay.
    mutating func next() -> Duration {
        defer { milliseconds = min(milliseconds * 2, Self.lastMilliseconds) }
        return .milliseconds(milliseconds * Double.random(in: 0.75...1.25))
    }
}
