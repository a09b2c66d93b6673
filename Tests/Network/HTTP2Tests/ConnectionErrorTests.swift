import Glibc
import NIOCore
import NIOEmbedded
import Testing

@testable import MartletHTTP2

@Suite("The text of a client's connection errors")
struct ConnectionErrorTests {
    private func message(after fault: (EmbeddedChannel) throws -> Void) throws -> String? {
        let channel = EmbeddedChannel()
        let connection = try GRPCClientConnection.add(
            to: channel, configuration: GRPCClientConfiguration(authority: "test"))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try fault(channel)
        _ = try? channel.finish()
        let error = #expect(throws: GRPCCallError.self) { try connection.answered.wait() }
        return error?.status.message
    }

    @Test("has the system's reason, and no name from the library")
    func socketError() throws {
        let reset = IOError(errnoCode: ECONNRESET, reason: "read(descriptor:pointer:size:)")
        let afterReset = try message { $0.pipeline.fireErrorCaught(reset) }
        #expect(afterReset == "the connection was lost: Connection reset by peer")
        let afterClose = try message { $0.pipeline.fireErrorCaught(ChannelError.ioOnClosedChannel) }
        #expect(afterClose == "the connection was lost")
    }

    @Test("says when the server speaks another protocol")
    func otherProtocol() throws {
        let text = try message {
            try $0.writeInbound(ByteBuffer(string: "HTTP/1.1 400 Bad Request\r\n\r\n"))
        }
        #expect(text == "the server's response is not HTTP/2")
    }
}
