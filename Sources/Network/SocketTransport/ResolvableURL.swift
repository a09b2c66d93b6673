import NIOCore

/// Scheme, host and port of a URL, for comparison after name resolution.
package struct ResolvableURL: Sendable {
    private let host: String
    private let port: Int
    private let isSecure: Bool

    /// Creates a URL from its parts. An IPv6 host must have no brackets.
    package init(host: String, port: Int, isSecure: Bool) {
        self.host = host.lowercased()
        self.port = port
        self.isSecure = isSecure
    }

    /// The result of comparing two lists of URLs.
    package enum Comparison: Equatable, Sendable {
        case equal
        case different
        /// The result depends on a name that does not resolve.
        case unresolved(reason: String)
    }

    /// Compares two lists, ignoring order. Two hosts are equal if they share an address. Names are
    /// resolved, which may block, only if comparing the strings is inconclusive.
    ///
    /// - Parameter resolvesNames: If false, every name is treated as unresolved.
    package static func compare(
        _ a: [ResolvableURL], _ b: [ResolvableURL], resolvesNames: Bool = true
    ) -> Comparison {
        guard a.count == b.count else { return .different }
        var result = Comparison.equal
        for (url, others) in a.map({ ($0, b) }) + b.map({ ($0, a) }) {
            let match = url.find(in: others, resolvesNames)
            if match == .different { return match }
            if match != .equal { result = match }
        }
        return result
    }

    private func find(in others: [ResolvableURL], _ resolvesNames: Bool) -> Comparison {
        let candidates = others.filter { $0.port == port && $0.isSecure == isSecure }
        if candidates.contains(where: { $0.host == host }) { return .equal }
        var result = Comparison.different
        for other in candidates {
            do throws(ConnectError) {
                let own = try addresses(resolvesNames)
                if !own.isDisjoint(with: try other.addresses(resolvesNames)) { return .equal }
            } catch {
                result = .unresolved(reason: error.description)
            }
        }
        return result
    }

    private func addresses(_ resolvesNames: Bool) throws(ConnectError) -> Set<SocketAddress> {
        if let address = try? SocketAddress(ipAddress: host, port: port) {
            return [address.unmapped]
        }
        guard resolvesNames else {
            throw ConnectError(failures: [], resolution: "\(host) is not resolved yet")
        }
        return Set(try resolve(host, port: port).get().map(\.unmapped))
    }
}
