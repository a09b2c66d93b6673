import MartletSocketTransport
import NIOCore
import NIOPosix

/// Serves DNS over UDP and TCP.
package struct DNSServer: Sendable {
    /// The largest UDP payload. Up to it the client's EDNS size applies, because some clients, such
    /// as HAProxy, never retry over TCP.
    private static let maxDatagramBytes: Int = 65_507
    private static let maxMessageBytes = 65_535
    private static let idleTimeout = TimeAmount.seconds(20)

    /// Resolves a query.
    package typealias Resolve = @Sendable (DNSRequest) async -> DNSResponse

    private let resolve: Resolve
    private let clients: ClientBudget
    private let datagrams:
        NIOAsyncChannel<AddressedEnvelope<ByteBuffer>, AddressedEnvelope<ByteBuffer>>
    private let streams: NIOAsyncChannel<NIOAsyncChannel<ByteBuffer, ByteBuffer>, Never>

    /// Binds the same port for UDP and TCP.
    package static func open(
        host: String, port: Int, _ clients: ClientBudget, on eventLoops: any EventLoopGroup,
        answer: @escaping Resolve
    ) async throws -> DNSServer {
        let address = try ListenAddress.first(host: host, port: port)
        let datagrams = try await DatagramBootstrap(group: eventLoops)
            .bind(to: address) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<
                        AddressedEnvelope<ByteBuffer>, AddressedEnvelope<ByteBuffer>
                    >(
                        wrappingChannelSynchronously: channel)
                }
            }
        let taken = datagrams.channel.localAddress ?? address
        do {
            let streams = try await listen(at: taken, clients, on: eventLoops)
            return DNSServer(
                resolve: answer, clients: clients, datagrams: datagrams, streams: streams)
        } catch {
            // The next attempt needs the UDP port again.
            try? await datagrams.executeThenClose { _, _ in }
            throw error
        }
    }

    private static func listen(
        at address: SocketAddress, _ clients: ClientBudget, on eventLoops: any EventLoopGroup
    ) async throws -> NIOAsyncChannel<NIOAsyncChannel<ByteBuffer, ByteBuffer>, Never> {
        try await ServerBootstrap.listener(on: eventLoops, clients)
            .bind(to: address) { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(ByteToMessageHandler(DNSFraming()))
                    try pipeline.addHandler(MessageToByteHandler(DNSFraming()))
                    try pipeline.addHandler(IdleStateHandler(readTimeout: idleTimeout))
                    try pipeline.addHandler(
                        IdleTimeoutHandler(isAdmitted: clients.isAdmitted(channel)))
                    return try NIOAsyncChannel<ByteBuffer, ByteBuffer>.accepted(channel)
                }
            }
    }

    /// The bound port.
    package var port: Int? { datagrams.channel.localAddress?.port }

    /// Serves queries until the task is cancelled.
    package func run() async {
        await withTaskGroup { group in
            group.addTask { await serveUDP() }
            group.addTask { await serveTCP() }
        }
    }

    private func serveUDP() async {
        try? await datagrams.executeThenClose { questions, out in
            for try await envelope in questions {
                guard let answer = await response(envelope.data, isDatagram: true) else { continue }
                try await out.write(
                    AddressedEnvelope(remoteAddress: envelope.remoteAddress, data: answer))
            }
        }
    }

    private func serveTCP() async {
        try? await streams.executeThenClose { connections in
            try await withThrowingDiscardingTaskGroup { group in
                for try await connection in connections {
                    group.addTask {
                        try? await connection.executeThenClose { questions, out in
                            for try await question in questions {
                                guard let answer = await response(question, isDatagram: false)
                                else {
                                    return
                                }
                                try await out.write(answer)
                                // A connection beyond the connection limit serves only one query.
                                guard clients.isAdmitted(connection.channel) else { return }
                            }
                        }
                    }
                }
            }
        }
    }

    private func response(_ message: ByteBuffer, isDatagram: Bool) async -> ByteBuffer? {
        let request: [UInt8] = Array(message.readableBytesView)
        do throws(DNSRequest.ParseError) {
            var question = try DNSRequest(request)
            let limit =
                isDatagram
                ? min(question.maxResponseBytes, Self.maxDatagramBytes) : Self.maxMessageBytes
            question.maxResponseBytes = limit
            let response = await resolve(question)
            return ByteBuffer(bytes: response.message(to: question, maxBytes: limit))
        } catch {
            switch error {
            case .noQuestion: return nil
            case .malformed(let id):
                return ByteBuffer(
                    bytes: DNSResponse.errorMessage(.malformed, id: id, flags: request[2]))
            case .notImplemented(let id):
                return ByteBuffer(
                    bytes: DNSResponse.errorMessage(.notImplemented, id: id, flags: request[2]))
            }
        }
    }
}
