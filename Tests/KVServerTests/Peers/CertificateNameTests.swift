import EtcdWire
import Foundation
import Logging
import MartletHTTP2
import MartletProcessSupport
import MartletSocketTransport
import NIOCore
import Testing

@testable import KVServer
@testable import MartletSecureTransport

/// Checks that a client certificate's common name reaches the handlers over HTTP/1.1 and gRPC.
@Suite("The common name of a client certificate", .needs(.curl, .openssl), .serialized)
final class CertificateNameTests {
    private let authority: TestCA
    private let loop = SocketLoop()

    init() throws { authority = try TestCA() }

    deinit { loop.shutdownGracefully { _ in } }

    /// Starts a TLS server on loopback and returns its port.
    private func listen(verifiesPeer: Bool) throws -> Int {
        let own = try authority.issue("server")
        var options = TLSOptions()
        options.identity = .files(
            certificate: TLSFile(own.certificate, setting: "--cert-file"),
            key: TLSFile(own.key, setting: "--key-file"))
        if verifiesPeer {
            options.caFile = TLSFile(authority.certificate, setting: "--trusted-ca-file")
        }
        options.verifiesPeer = verifiesPeer
        options.protocols = ["h2", "http/1.1"]
        let port = try Ports.free(1)[0]
        let logger = Logger(label: "test")
        try loop.submit { [loop, options] in
            let service = NamingService()
            let router = HTTPRouter()
            router.on("/") { _, exchange in
                exchange.respond(.ok, exchange.certificateName ?? "none")
            }
            let connections = HTTPConnections(loop: loop)
            _ = try SocketListener.all(
                of: [Endpoint(host: "127.0.0.1", port: port)], backlog: 8, openFiles: nil,
                security: try ListenerSecurity(options, for: .clients, logger: logger), loop: loop,
                logger: logger
            ) { channel in
                try channel.pipeline.syncOperations.addHandler(
                    ProtocolSniffer(
                        http2: { channel in
                            try GRPCServerHandler(service: service).serve(channel as! SocketChannel)
                        },
                        http1: { channel in
                            try connections.serve(
                                router, on: channel, drainedBytes: 1_024, logger: logger)
                        }))
            }
        }.wait()
        return port
    }

    /// Returns the names that the server sees for this client certificate, over HTTP/1.1 and
    /// HTTP/2.
    private func names(_ port: Int, _ pair: TestCA.Pair?) throws -> [String] {
        let grpc: [String] = ["--http2", "-X", "POST", "-H", "content-type: application/grpc"]
        return try [["--http1.1"], grpc].map { (flags: [String]) -> String in
            let response = try run(
                "curl",
                ["-sSi", "--cacert", authority.certificate] + flags
                    + (pair?.flags ?? []) + ["https://127.0.0.1:\(port)/"])
            let lines = response.output.split(whereSeparator: \.isNewline)
            let message = lines.first { $0.hasPrefix("grpc-message: ") }?.dropFirst(14)
            return String(message ?? lines.last ?? "\(response)")
        }
    }

    @Test("the common name is available only if the certificate was verified")
    func names() throws {
        let alice = try authority.issue("alice", hosts: "")
        #expect(try names(try listen(verifiesPeer: true), alice) == ["alice", "alice"])
        let open = try listen(verifiesPeer: false)
        #expect(try names(open, alice) == ["none", "none"])
        #expect(try names(open, nil) == ["none", "none"])
    }
}

/// Rejects every request, using the connection's certificate name as the error message.
private final class NamingService: GRPCService {
    func connectionOpened(_ connection: GRPCServerConnection) {
        connection.attachment = Name(connection.certificateName)
    }
    func requestStarted(
        _ stream: StreamID, _ head: RequestHead, on connection: GRPCServerConnection
    ) -> UInt64 {
        let name = (connection.attachment as? Name)?.text
        connection.finish(stream, GRPCStatus(.unimplemented, name ?? "none"))
        return 0
    }
    func messageReceived(
        _ stream: StreamID, tag: UInt64, _ message: [UInt8], isLast: Bool,
        on connection: GRPCServerConnection
    ) {}
    func requestEnded(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func streamCancelled(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func streamDrained(_ stream: StreamID, tag: UInt64, on connection: GRPCServerConnection) {}
    func readBatchComplete(on connection: GRPCServerConnection) {}
    func connectionFailed(_ connection: GRPCServerConnection, _ error: HTTP2ConnectionError) {}
    func connectionClosed(_ connection: GRPCServerConnection) {}

    private final class Name {
        let text: String?
        init(_ text: String?) { self.text = text }
    }
}
