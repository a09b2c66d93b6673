import MartletCertificates
import MartletIPAddresses
import NIOCore
import NIOSSL
import NIOTLS

/// Follows the TLS handler in the pipeline until the peer is verified. It closes a connection that
/// fails verification and reports the reason.
///
/// In TLS 1.3, a client learns only from the first response whether its own certificate was
/// accepted, so on a client the handler stays until then.
final class TLSHandshake: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private enum State {
        case undecided
        /// The handshake is done, and an asynchronous check of the other side's certificate is in
        /// progress. Received bytes are buffered.
        case awaitsApproval
        case secure
        case failed
    }

    private var tls: NIOSSLHandler?
    private var context: ChannelHandlerContext?
    /// The result of chain verification; nil before it and for a resumed session.
    private var verification: Result<CertificateFacts, CertificateRejection>?
    private let material: TLSMaterial
    private let isServer: Bool
    private let host: String?
    private let limit: TimeAmount
    private let approval: TLSServerGate.Approval?
    private let outcome: (Result<CertificateFacts?, TLSFailure>) -> Void
    private var state = State.undecided
    private var timer: Scheduled<Void>?
    private var waiting = ByteBuffer()
    /// The most bytes that a peer may send before it is approved.
    private static let maxWaitingBytes = 64 << 10

    /// - Parameters:
    ///   - host: The host that the peer's certificate must cover.
    ///   - limit: The handshake timeout.
    ///   - outcome: Called with the peer's verified certificate, or with a failure. On a client, a
    ///     failure can follow a success.
    init(
        _ material: TLSMaterial, isServer: Bool, host: String?,
        limit: TimeAmount, approval: TLSServerGate.Approval?,
        outcome: @escaping (Result<CertificateFacts?, TLSFailure>) -> Void
    ) {
        self.material = material
        self.isServer = isServer
        self.host = host
        self.limit = limit
        self.approval = approval
        self.outcome = outcome
    }

    /// Creates the TLS handler that precedes this one in the pipeline.
    func makeTLSHandler() throws -> NIOSSLHandler {
        let verify: NIOSSLCustomVerificationCallback = { [weak self] chain, promise in
            promise.succeed(self?.verify(chain) == true ? .certificateVerified : .failed)
        }
        let handler: NIOSSLHandler
        if isServer {
            handler = NIOSSLServerHandler(
                context: material.context, customVerificationCallback: verify)
        } else {
            // SNI cannot carry an IP address.
            handler = try NIOSSLClientHandler(
                context: material.context,
                serverHostname: host.flatMap { IPAddress($0) == nil ? $0 : nil },
                customVerificationCallback: verify)
        }
        tls = handler
        return handler
    }

    /// Verifies the peer's chain. It runs within the handshake, so nothing is sent to a rejected
    /// server.
    private func verify(_ chain: [NIOSSLCertificate]) -> Bool {
        guard material.options.verifiesPeer else { return true }
        let now = TLSMaterial.now
        do throws(CertificateRejection) {
            let leaf = try material.verify(chain, now: now)
            if let host, !leaf.identifiesServer(host, at: context?.remoteAddress?.ipAddress) {
                throw .nameMismatch(leaf, host: host)
            }
            if let rejection = material.rejection(of: leaf, now: now) { throw rejection }
            verification = .success(leaf)
            return true
        } catch {
            verification = .failure(error)
            return false
        }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let guarded = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        timer = context.eventLoop.scheduleTask(in: limit) {
            let (handshake, context) = guarded.value
            guard [.undecided, .awaitsApproval].contains(handshake.state) else { return }
            handshake.fail("the TLS handshake timed out", context)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        timer?.cancel()
        if state != .secure { state = .failed }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case TLSUserEvent.handshakeCompleted = event, state == .undecided { decide(context) }
        context.fireUserInboundEventTriggered(event)
        if state == .secure, isServer { removeFromPipeline(context) }
    }

    private func decide(_ context: ChannelHandlerContext) {
        guard material.options.verifiesPeer else { return accept(nil) }
        guard let facts = peerFacts else {
            return fail("\(CertificateRejection.malformed)", context)
        }
        if let rejection = material.rejection(of: facts, now: TLSMaterial.now) {
            return fail("\(rejection)", isRejection: true, context)
        }
        guard let approval else { return accept(facts) }
        state = .awaitsApproval
        let guarded = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        approval(facts, context.remoteAddress) { rejection in
            let (handshake, context) = guarded.value
            // The peer may have disconnected, or the handshake may have timed out.
            guard handshake.state == .awaitsApproval else { return }
            if let rejection { return handshake.fail("\(rejection)", isRejection: true, context) }
            handshake.accept(facts)
            let waiting = handshake.waiting
            handshake.waiting = ByteBuffer()
            if waiting.readableBytes > 0 {
                context.fireChannelRead(handshake.wrapInboundOut(waiting))
                context.fireChannelReadComplete()
            }
            handshake.removeFromPipeline(context)
        }
    }

    private func accept(_ facts: CertificateFacts?) {
        timer?.cancel()
        state = .secure
        outcome(.success(facts))
    }

    /// The certificate that this handshake verified, or that of the resumed session.
    private var peerFacts: CertificateFacts? {
        if let verification { return try? verification.get() }
        return tls?.peerCertificate.flatMap { try? CertificateFacts($0.toDERBytes()) }
    }

    private func removeFromPipeline(_ context: ChannelHandlerContext) {
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch state {
        case .secure:
            context.fireChannelRead(data)
            removeFromPipeline(context)
        case .awaitsApproval:
            var bytes = unwrapInboundIn(data)
            waiting.writeBuffer(&bytes)
            if waiting.readableBytes > Self.maxWaitingBytes {
                fail("the client sent too much data before its certificate was approved", context)
            }
        case .undecided, .failed: return
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // Ignore a missing close_notify, because the application protocol has its own framing.
        if state == .secure, case NIOSSLError.uncleanShutdown = error { return }
        guard state != .failed else { return }
        if case .failure(let rejection) = verification {
            fail("\(rejection)", isRejection: true, context)
        } else if TLSFailure.isUnexplainedRejection(error), let own = material.certificate {
            let text: String =
                "the other side does not trust this side's certificate"
                + (material.ownCertificateProblem.map { ": \($0)" }
                    ?? " \(own.title), issued by \"\(own.issuer.text)\"; its log has the reason")
            fail(text, isRejection: true, context)
        } else {
            fail(TLSFailure.text(of: error), context)
        }
    }

    private func fail(_ text: String, isRejection: Bool = false, _ context: ChannelHandlerContext) {
        timer?.cancel()
        state = .failed
        outcome(.failure(TLSFailure(text, isRejection: isRejection)))
        context.close(promise: nil)
    }
}
