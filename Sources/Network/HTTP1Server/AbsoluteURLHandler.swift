import NIOCore
import NIOHTTP1

/// Turns a request for `http://host/path` into one for `/path`, whose `Host` header is that of the
/// URL (RFC 9112 section 3.2.2). Proxies and their health checks send such requests.
final class AbsoluteURLHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart

    private static let slash: UInt8 = UInt8(ascii: "/")

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(var head) = unwrapInboundIn(data), head.uri.utf8.first != Self.slash,
            let (host, target) = Self.split(head.uri)
        else { return context.fireChannelRead(data) }
        head.uri = target
        head.headers.replaceOrAdd(name: "host", value: host)
        context.fireChannelRead(wrapInboundOut(.head(head)))
    }

    /// Works on bytes, because nothing has checked the text yet; see `textRefusal`.
    private static func split(_ url: String) -> (host: String, target: String)? {
        let scheme: Substring.UTF8View = url.utf8.prefix { $0 != slash }
        guard scheme.count <= "https:".utf8.count,
            ["http:", "https:"].contains(String(decoding: scheme, as: UTF8.self).lowercased()),
            url.utf8[scheme.endIndex...].starts(with: "//".utf8)
        else { return nil }
        let rest: Substring.UTF8View = url.utf8[scheme.endIndex...].dropFirst(2)
        let host: Substring.UTF8View = rest.prefix { $0 != slash && $0 != UInt8(ascii: "?") }
        let target: [UInt8] = Array(rest[host.endIndex...])
        return (
            String(decoding: host, as: UTF8.self),
            String(decoding: target.first == slash ? target : [slash] + target, as: UTF8.self)
        )
    }
}
