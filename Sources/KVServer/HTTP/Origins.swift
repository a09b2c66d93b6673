import MartletIPAddresses
import MartletSettings
import NIOHTTP1

/// The origins whose web pages may send requests to this member (`--cors`).
///
/// Browsers add an `Origin` header to every request that could change state. Other clients send
/// none and are always served.
struct Origins {
    /// A header required of browser requests, against CSRF. A form cannot set it, and another site
    /// cannot without a preflight request.
    static let csrfHeader = "x-martlet-request"

    private let allowed: Set<String>
    private let allowsAll: Bool
    private let ownNames: Set<String>

    /// - Parameters:
    ///   - allowed: Origins such as `https://config.example.com`, or `*` for all.
    ///   - ownURLs: The URLs that the member advertises or listens at.
    init(allowed: [String] = [], ownURLs: [String] = []) {
        ownNames = Set(
            ownURLs.compactMap { try? ServerAddress($0).host.lowercased() } + ["localhost"])
        self.allowed = Set(allowed.map { $0.lowercased() })
        allowsAll = allowed.contains("*")
    }

    enum Verdict: Equatable {
        case served
        case rejected(String)
    }

    private func allows(_ origin: String) -> Bool {
        allowsAll || allowed.contains(origin.lowercased())
    }

    /// Any site can make its name resolve to this member, and its pages then have the same origin.
    /// With TLS, the certificate prevents that.
    private func isOwn(host: String) -> Bool {
        guard let name = try? ServerAddress(host).host else { return false }
        return IPAddress(name) != nil || ownNames.contains(name)
    }

    func verdict(_ head: HTTPRequestHead, usesTLS: Bool) -> Verdict {
        guard let origin = head.headers.first(name: "origin"), !allows(origin) else {
            return .served
        }
        let opensSocket = head.headers.contains(name: "upgrade")
        // Other requests change nothing, and the browser hides their responses from the page.
        guard opensSocket || head.method == .POST else { return .served }
        let host = head.headers.first(name: "host")?.lowercased() ?? ""
        guard ["http://\(host)", "https://\(host)"].contains(origin.lowercased()) else {
            return .rejected(
                "cross-origin request from \(origin) is not allowed; allow it with --cors=\(origin)"
            )
        }
        guard usesTLS || isOwn(host: host) else {
            return .rejected(
                "\(host) is not a name that this member advertises; allow it with --cors=\(origin)")
        }
        // Browsers do not let pages set headers on a WebSocket.
        guard opensSocket || head.headers.contains(name: Self.csrfHeader) else {
            return .rejected("a browser request needs the X-Martlet-Request header, with any value")
        }
        return .served
    }

    /// Returns the CORS response headers for an allowed origin.
    func headers(for head: HTTPRequestHead) -> [(name: String, value: String)] {
        guard let origin = head.headers.first(name: "origin"), allows(origin) else { return [] }
        return [
            ("access-control-allow-origin", origin), ("vary", "origin"),
            ("access-control-allow-methods", "GET, POST"),
            (
                "access-control-allow-headers",
                "accept, authorization, content-type, \(Self.csrfHeader)"
            ),
        ]
    }
}
