import MartletTextDecoding
import NIOHTTP1

extension HTTPRequestHead {
    /// The reason to refuse a request whose strings, which NIO has decoded, are unsafe to use.
    package var textRefusal: String? {
        do {
            let isEncoded: Bool = uri.utf8.contains(UInt8(ascii: "%"))
            _ =
                try isEncoded
                ? UntrustedText.decode(PercentEncoding.decode(uri.utf8)) : UntrustedText.accept(uri)
            for (_, value) in headers { try UntrustedText.accept(value) }
            return nil
        } catch {
            return "the URL or a header has \(error)"
        }
    }
}
