import NIOCore
import NIOHTTP1

/// Decodes requests, including those that follow an offer to upgrade the connection.
///
/// SwiftNIO's decoder stops for good after such an offer, and leaves all later input in the buffer.
/// But a server may ignore the offer (RFC 9110 section 7.8), and Java's `HttpClient` makes one with
/// every request. So a new decoder takes over. A server that accepts an offer removes the handler.
final class RequestDecoder: ByteToMessageDecoder {
    typealias InboundOut = HTTPServerRequestPart

    private var decoder: HTTPRequestDecoder = HTTPRequestDecoder()

    func decoderAdded(context: ChannelHandlerContext) { decoder.decoderAdded(context: context) }

    func decoderRemoved(context: ChannelHandlerContext) { decoder.decoderRemoved(context: context) }

    func decode(context: ChannelHandlerContext, buffer: inout ByteBuffer) throws -> DecodingState {
        let state: DecodingState = try decoder.decode(context: context, buffer: &buffer)
        guard buffer.readableBytes > 0, isBetweenRequests(context) else { return state }
        decoder.decoderRemoved(context: context)
        decoder = HTTPRequestDecoder()
        decoder.decoderAdded(context: context)
        return .continue
    }

    func decodeLast(context: ChannelHandlerContext, buffer: inout ByteBuffer, seenEOF: Bool) throws
        -> DecodingState
    {
        // Without the end of the input, the handler is being removed, and the rest is not HTTP.
        guard seenEOF else { return .needMoreData }
        return try decoder.decodeLast(context: context, buffer: &buffer, seenEOF: true)
    }

    /// A decoder leaves input behind either within a URL or a header, or because it has stopped. It
    /// does not say which, but only in the first case does it reject an end of the input. The
    /// question changes nothing, and spares us a copy of the parser's rules for what is an offer.
    private func isBetweenRequests(_ context: ChannelHandlerContext) -> Bool {
        var nothing: ByteBuffer = ByteBuffer()
        return (try? decoder.decodeLast(context: context, buffer: &nothing, seenEOF: true)) != nil
    }
}
