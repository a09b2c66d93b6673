import MartletCertificates
import NIOCore
import NIOSSL

/// Adds TLS to an outbound connection. Call it before adding the other handlers.
///
/// - Parameters:
///   - host: The host name or address that the server's certificate must cover.
///   - outcome: Called with the server's certificate, or with a failure.
package func addTLSClient(
    _ material: TLSMaterial, host: String, to channel: any Channel, limit: TimeAmount,
    outcome: @escaping (Result<CertificateFacts?, TLSFailure>) -> Void
) throws {
    let handshake = TLSHandshake(
        material, isServer: false, host: host, limit: limit, approval: nil, outcome: outcome)
    try addWithFixedBuffers(
        handshake.makeTLSHandler(), followedBy: handshake, to: channel.pipeline.syncOperations,
        at: .last)
}

/// Detects from an inbound connection's first bytes whether it uses TLS, and rejects plaintext
/// unless that is allowed. Add it first in the pipeline; it replaces itself.
package final class TLSServerGate: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// An event that the gate reports about its connection.
    package enum Event {
        /// The client started a TLS handshake, so I/O must no longer bypass the pipeline.
        case began
        /// The handshake succeeded, with the client's certificate if one was required.
        case secure(CertificateFacts?)
        case failed(TLSFailure)
    }

    /// A final, possibly asynchronous check of an otherwise valid certificate and its client's
    /// address.
    package typealias Approval = (
        CertificateFacts, SocketAddress?, _ judged: @escaping (CertificateRejection?) -> Void
    ) -> Void

    /// The first bytes of a handshake: the record type and the major version.
    private static let recordStart: [UInt8] = [0x16, 0x03]
    private static let plaintextRejection = """
        HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: text/plain\r\n\r\n\
        this address accepts only TLS; use https://\n
        """

    private let source: TLSSource
    private let admitsPlain: Bool
    private let handshakeLimit: TimeAmount
    private let approval: Approval?
    private let report: (Event) -> Void
    private var received = ByteBuffer()
    private var isDecided = false

    /// - Parameter admitsPlain: Whether plaintext connections are served too.
    package init(
        _ source: TLSSource, admitsPlain: Bool, handshakeLimit: TimeAmount,
        approval: Approval? = nil,
        report: @escaping (Event) -> Void
    ) {
        self.source = source
        self.admitsPlain = admitsPlain
        self.handshakeLimit = handshakeLimit
        self.approval = approval
        self.report = report
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        received.writeBuffer(&bytes)
        guard !isDecided else { return }
        // The third byte, the minor version, distinguishes a handshake from a peer frame whose
        // length starts with the same two bytes. Such a frame would have at least 65,536 bytes, and
        // no connection begins with one.
        let start = received.readableBytesView.prefix(3)
        if !start.starts(with: Self.recordStart.prefix(start.count)) {
            startPlaintext(context)
        } else if start.count == 3 {
            if (1...4).contains(start.last!) { startTLS(context) } else { startPlaintext(context) }
        }
    }

    private func startTLS(_ context: ChannelHandlerContext) {
        isDecided = true
        let material = source.current
        let tell = report
        tell(.began)
        let handshake = TLSHandshake(
            material, isServer: true, host: nil, limit: handshakeLimit, approval: approval
        ) { result in
            switch result {
            case .success(let facts): tell(.secure(facts))
            case .failure(let failure): tell(.failed(failure))
            }
        }
        do {
            try addWithFixedBuffers(
                handshake.makeTLSHandler(), followedBy: handshake,
                to: context.pipeline.syncOperations, at: .after(self))
        } catch {
            context.close(promise: nil)
            return
        }
        removeFromPipeline(context)
    }

    private func startPlaintext(_ context: ChannelHandlerContext) {
        isDecided = true
        guard !admitsPlain else { return removeFromPipeline(context) }
        report(.failed(TLSFailure("the client uses plaintext, but TLS is required")))
        // Explain the rejection to an HTTP/1.1 client, which can read a plaintext response.
        let isHTTP = received.readableBytesView.prefix(4).allSatisfy {
            (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) || $0 == UInt8(ascii: " ")
        }
        if isHTTP, !received.readableBytesView.starts(with: "PRI".utf8) {
            let response = ByteBuffer(string: Self.plaintextRejection)
            context.writeAndFlush(wrapOutboundOut(response), promise: nil)
        }
        context.close(promise: nil)
    }

    private func removeFromPipeline(_ context: ChannelHandlerContext) {
        context.fireChannelRead(wrapInboundOut(received))
        received = ByteBuffer()
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}
