import NIOCore

/// Turns each bare line feed in a response's head into CRLF, which NIO's parser requires. A
/// recipient may accept both (RFC 9112, section 2.2), and shell scripts send the former.
final class LineEndNormalizer: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private static let statusColumn: Int = "HTTP/1.1 ".utf8.count

    private var previous: UInt8 = 0
    private var column: Int = 0
    /// The first digit of the current head's status code.
    private var statusClass: UInt8?
    private var isInBody: Bool = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var (input, output): (ByteBuffer, ByteBuffer) = (unwrapInboundIn(data), ByteBuffer())
        while !isInBody, let byte: UInt8 = input.readInteger() {
            if byte == UInt8(ascii: "\n") {
                if previous != UInt8(ascii: "\r") { output.writeString("\r") }
                // Another head follows an informational response.
                if column == 0, let digit = statusClass.take() {
                    isInBody = digit != UInt8(ascii: "1")
                }
                column = 0
            } else if byte != UInt8(ascii: "\r") {
                if column == Self.statusColumn { statusClass = statusClass ?? byte }
                column += 1
            }
            output.writeInteger(byte)
            previous = byte
        }
        output.writeBuffer(&input)
        context.fireChannelRead(wrapInboundOut(output))
    }
}
