import Crypto
import MartletIPAddresses
import MartletSettings
import NIOHTTP1

/// Access control for the Consul API, whose callers all act with the agent's permissions.
package struct ConsulAccess: Sendable {
    /// The shared token that requests must carry; nil accepts any.
    package var tokenFile: TokenFile?
    /// The key prefixes that the KV routes expose.
    package var keyPrefixes: [String] = [""]
    /// Prefixes that are never exposed, in addition to `/` and `martlet/`.
    package var hiddenPrefixes: [String] = []
    /// Whether KV reads return the staged values of the rollouts that select this node.
    package var servesRollouts: Bool = false
    /// Host names that requests may use, in addition to `localhost` and IP addresses.
    package var hostNames: [String] = []

    /// Access for every local process, to all keys that are not hidden.
    package init() {}

    func check(_ request: ConsulRequest) throws(ConsulError) {
        try checkOrigin(request.head.headers)
        try checkToken(of: request)
    }

    func checkToken(of request: ConsulRequest) throws(ConsulError) {
        guard let token = tokenFile?.token else { return }
        // Digests are compared in constant time.
        let given = Self.token(of: request) ?? ""
        guard SHA256.hash(data: Array(given.utf8)) == SHA256.hash(data: Array(token.utf8)) else {
            throw ConsulError(
                .forbidden,
                "Permission denied: send the token from --consul-token-file as X-Consul-Token")
        }
    }

    private static func token(of request: ConsulRequest) -> String? {
        let headers = request.head.headers
        if let token = request["token"] ?? headers.first(name: "x-consul-token") { return token }
        let words = headers.first(name: "authorization")?.split(separator: " ", maxSplits: 1) ?? []
        return words.count == 2 && words[0].lowercased() == "bearer" ? String(words[1]) : nil
    }

    /// A web page can reach the port from a local browser: directly, or through a name of its own
    /// that resolves to this machine.
    private func checkOrigin(_ headers: HTTPHeaders) throws(ConsulError) {
        let host = headers.first(name: "host")?.lowercased()
        if let host, !isExpected(host) {
            throw ConsulError(
                .forbidden, "unexpected Host \(host); allow the name with --consul-host")
        }
        let origin = headers.first(name: "origin")?.lowercased()
        let site = headers.first(name: "sec-fetch-site") ?? "none"
        guard origin == nil || origin == host.map({ "http://" + $0 }),
            site == "none" || site == "same-origin"
        else {
            throw ConsulError(.forbidden, "requests from other origins are not allowed")
        }
    }

    private func isExpected(_ host: String) -> Bool {
        guard let name = try? ServerAddress(host).host else { return false }
        return IPAddress(name) != nil || name == "localhost"
            || hostNames.contains { $0.lowercased() == name }
    }
}
