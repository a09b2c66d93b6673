import EtcdWire
import MartletHTTP2
import MartletSettings
import NIOCore
import SwiftProtobuf

extension KVClient {
    /// Sends a unary request to the preferred endpoint, and fails over to the others.
    ///
    /// - Parameters:
    ///   - effect: decides whether the request can be retried.
    ///   - endpoint: the index of the only endpoint to use; nil for any.
    ///   - onRetry: called whenever all endpoints have failed and are tried again.
    func call<Response: Message>(
        _ method: RPCMethod, _ request: some Message, effect: CallEffect, at endpoint: Int? = nil,
        timeout: Duration? = nil, onRetry: (KVClientError) -> Void = { _ in }
    ) async throws(KVClientError) -> Response {
        let encoded = EncodedRequest(
            method: method, message: Self.encode(request),
            isSerializable: (request as? Etcd.RangeRequest)?.serializable == true)
        let (response, index) = try await send(
            encoded, effect: effect, at: endpoint, timeout: timeout,
            requiredPermissions: { RequiredPermissions.describe(method, request) }, onRetry: onRetry
        )
        return try Self.decode(response, endpoint: pool.endpoints[index])
    }

    private struct EncodedRequest {
        let method: RPCMethod
        let message: [UInt8]
        /// Whether a member responds from its own state, without a quorum.
        let isSerializable: Bool
    }

    /// The retry loop of `call`. It works on bytes, or it would be compiled for each type of request.
    private func send(
        _ request: EncodedRequest, effect: CallEffect, at endpoint: Int?, timeout: Duration?,
        requiredPermissions: () -> String?, onRetry: (KVClientError) -> Void
    ) async throws(KVClientError) -> (response: [UInt8], endpoint: Int) {
        let method: RPCMethod = request.method
        let message: [UInt8] = request.message
        let start: ContinuousClock.Instant = .now
        let deadline = start + (timeout ?? configuration.commandTimeout)
        var backoff = Backoff()
        var earlierFailure: KVClientError?
        while true {
            let order: [Int] = endpoint.map { [$0] } ?? pool.order
            // A write waits for an election only after no endpoint has had a leader.
            let requiresLeader: Bool = effect == .writes && order.count > 1 && earlierFailure == nil
            var roundFailure: KVClientError?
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
                    let waitLimit: Duration = remaining / (order.count - position)
                    let response: [UInt8]
                    if endpoint == nil {
                        response = try await attemptInCluster(
                            method, message, effect: effect, at: index, timeout: share,
                            waitLimit: waitLimit, requiresLeader: requiresLeader)
                        if position > 0 { pool.prefer(index) }
                        recordSuccess(of: request, response, at: index, sentAt: start)
                    } else {
                        response = try await attempt(
                            method, message, effect: effect, at: index, timeout: share,
                            waitLimit: waitLimit, requiresLeader: requiresLeader)
                    }
                    return (response, index)
                } catch {
                    if endpoint == nil, error.cause.blamesEndpoint, !Task.isCancelled {
                        pool.avoid(index)
                    }
                    switch error {
                    case .retryable(let cause) where endpoint != nil && cause.isMemberBehind:
                        throw cause
                    case .permanent(let cause):
                        throw explain(cause, needs: requiredPermissions())
                    case .noConnection(let cause):
                        roundFailure = cause.unlessVaguer(than: roundFailure)
                    case .retryable(let cause):
                        configuration.logger?.debug(
                            "request failed and can be retried",
                            metadata: ["method": "\(method)", "error": "\(cause)"])
                        roundFailure = cause.unlessVaguer(than: roundFailure)
                        isReachable = true
                    }
                }
            }
            if Task.isCancelled { throw .cancelledByCaller }
            var failure = roundFailure ?? timedOut(effect)
            // An earlier rejection is more informative than the timeout of its retry.
            if failure.kind == .timedOut || failure.isDialTimeout, let earlierFailure {
                failure = earlierFailure.unlessVaguer(than: failure)
            }
            earlierFailure = failure
            let pause = backoff.next()
            let hasNewEndpoints: Bool = endpoint == nil && !pool.order.allSatisfy(order.contains)
            guard isReachable || hasNewEndpoints,
                ContinuousClock.now + pause + Self.shortestRetry < deadline
            else {
                throw failure
            }
            onRetry(failure)
            try? await DedicatedExecutor.sleep(for: pause)
        }
    }

    private func recordSuccess(
        of request: EncodedRequest, _ response: [UInt8], at index: Int,
        sentAt: ContinuousClock.Instant
    ) {
        // Even a fenced member responds to these.
        guard request.method != .memberList, request.method != .alarm else { return }
        pool.served(
            by: Self.clusterID(in: response), at: index, provesQuorum: !request.isSerializable,
            sentAt: sentAt)
    }

    /// With less time left, a retry would turn a write's known failure into an unknown outcome.
    private static let shortestRetry: Duration = .milliseconds(50)

    private func timedOut(_ effect: CallEffect) -> KVClientError {
        KVClientError(
            .timedOut,
            cause: "no response within \(GoDuration.text(rounding: configuration.commandTimeout))",
            remedy: "raise the timeout, or check the server's log")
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

extension KVClientError {
    /// A member's response says more about the cluster than its silence, and that more than an
    /// endpoint that is down.
    private var informativeness: Int {
        switch kind {
        case .refused, .invalidAnswer, .invalidEndpoint, .outcomeUnknown: 2
        case .timedOut: 1
        case .unreachable, .cancelled: 0
        }
    }

    /// This error, or the other one if that is more informative.
    func unlessVaguer(than other: KVClientError?) -> KVClientError {
        guard let other, other.informativeness > informativeness else { return self }
        return other
    }
}
