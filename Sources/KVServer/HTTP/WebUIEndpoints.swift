import Crypto
import KVCore
import MartletByteCoding
import NIOHTTP1

/// Serves the web UI under `/ui/`.
///
/// The security headers allow only what the UI needs: keys and values cannot be interpreted as
/// markup or scripts, and other sites cannot embed the UI in a frame.
struct WebUIEndpoints {
    private static let root = "/ui/"

    private let replica: ReplicaLoop

    init(replica: ReplicaLoop) { self.replica = replica }

    func register(at router: HTTPRouter) {
        router.on("/ui") { _, exchange in
            // A relative location keeps a proxy's path prefix.
            exchange.respond(
                .permanentRedirect, type: "text/plain; charset=utf-8", "the web UI is at /ui/\n",
                headers: [("location", "ui/")])
        }
        router.homePage = "/ui"
        for file in WebAsset.all {
            let path = Self.root + (file.name == "index.html" ? "" : file.name)
            router.on(path) { request, exchange in serve(file, request, exchange) }
        }
    }

    private func serve(_ file: WebAsset, _ request: HTTPRequest, _ exchange: HTTPExchange) {
        let bytes = file.bytes
        let wantsGzip = GzipEncoding.isAccepted(by: request.headers)
        let digest = Base64.encode(Array(SHA256.hash(data: bytes).prefix(12)))
        let tag = "\"\(digest)\(wantsGzip ? "-gzip" : "")\""
        // Browsers revalidate on every load, so that an upgraded member's UI appears immediately.
        let headers = [
            ("etag", tag), ("cache-control", "no-cache"), ("vary", "accept-encoding"),
            ("content-security-policy", contentPolicy), ("x-content-type-options", "nosniff"),
            ("referrer-policy", "no-referrer"), ("x-frame-options", "DENY"),
        ]
        let known = request.headers[canonicalForm: "if-none-match"]
        guard !known.contains(where: { $0 == tag || $0 == "W/" + tag || $0 == "*" }) else {
            exchange.begin(.notModified, type: file.type, headers: headers)
            return exchange.end()
        }
        guard wantsGzip, let compressed = GzipEncoding.compress(bytes) else {
            return exchange.respond(.ok, type: file.type, bytes, headers: headers)
        }
        exchange.respond(
            .ok, type: file.type, compressed, headers: headers + [("content-encoding", "gzip")])
    }

    /// The content security policy. The UI may connect to this member, and to the others for their
    /// status.
    private var contentPolicy: String {
        let members = replica.status.members.flatMap(\.clientURLs).filter(Self.isPlainURL)
        return """
            default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
            connect-src \((["'self'"] + Set(members).sorted()).joined(separator: " ")); \
            base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
            require-trusted-types-for 'script'
            """
    }

    /// Whether a member's URL can be inserted into the policy without injecting a directive.
    private static func isPlainURL(_ url: String) -> Bool {
        (url.hasPrefix("http://") || url.hasPrefix("https://"))
            && url.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: ":"), UInt8(ascii: "/"),
                    UInt8(ascii: "."), UInt8(ascii: "-"), UInt8(ascii: "["), UInt8(ascii: "]"):
                    true
                default: false
                }
            }
    }
}
