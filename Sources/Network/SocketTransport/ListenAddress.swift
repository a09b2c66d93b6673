import Glibc
import NIOCore

/// Chooses the local addresses for the host of a listen URL.
package enum ListenAddress {
    /// Returns the addresses to bind. Resolving a name may block.
    ///
    /// `localhost` means every loopback address of the machine. `::` accepts both families, and
    /// becomes `0.0.0.0` on a kernel without IPv6. Any other name means its first local address.
    ///
    /// - Throws: `ConnectError` if the name does not resolve, or `IOError` if none of its addresses
    ///   is local.
    package static func all(host: String, port: Int) throws -> [SocketAddress] {
        try all(host: host, port: port, bindError: bindError)
    }

    /// - Parameter bindError: Returns the `errno` from binding an address, or 0 on success.
    static func all(
        host: String, port: Int, bindError: (SocketAddress) -> Int32
    ) throws -> [SocketAddress] {
        let isLocalhost = host.lowercased() == "localhost"
        let candidates =
            try isLocalhost
            ? ["127.0.0.1", "::1"].map { try SocketAddress(ipAddress: $0, port: port) }
            : candidates(host: host, port: port)
        let local = try local(candidates, host: host, bindError: bindError)
        return isLocalhost ? local : [local[0]]
    }

    /// Returns the preferred local address, for a listener with a single socket. Resolving may
    /// block.
    ///
    /// NIO's `bind(host:)` resolves with `AI_ADDRCONFIG`, which fails for `::1` on a machine whose
    /// other addresses are all IPv4.
    package static func first(host: String, port: Int) throws -> SocketAddress {
        try local(candidates(host: host, port: port), host: host, bindError: bindError)[0]
    }

    /// Returns the candidates that are addresses of this machine, and throws if there is none.
    private static func local(
        _ candidates: [SocketAddress], host: String, bindError: (SocketAddress) -> Int32
    ) throws -> [SocketAddress] {
        // Other errors are reported by the real bind.
        let local = candidates.filter { ![EADDRNOTAVAIL, EAFNOSUPPORT].contains(bindError($0)) }
        guard !local.isEmpty else {
            throw IOError(errnoCode: EADDRNOTAVAIL, reason: "\(host) is not a local address")
        }
        return local
    }

    private static func candidates(host: String, port: Int) throws -> [SocketAddress] {
        if let address = try? SocketAddress(ipAddress: host, port: port) {
            guard address.ipAddress == "::" else { return [address] }
            return [address, try SocketAddress(ipAddress: "0.0.0.0", port: port)]
        }
        // AI_ADDRCONFIG prefers the families in which the machine is reachable. It ignores loopback
        // addresses, so it must not exclude anything.
        let all = try resolve(host, port: port).get()
        return ((try? resolve(host, port: port, flags: AI_ADDRCONFIG).get()) ?? []) + all
    }

    /// Tests an address by binding an ephemeral port without listening, which disturbs no running
    /// server.
    private static func bindError(_ address: SocketAddress) -> Int32 {
        var address = address
        address.port = 0
        do {
            let descriptor = try makeSocket(for: address)
            defer { close(descriptor) }
            return address.withSockAddr { bind(descriptor, $0, socklen_t($1)) == 0 ? 0 : errno }
        } catch {
            return (error as? IOError)?.errnoCode ?? EINVAL
        }
    }

    /// Returns whether listeners on these two addresses would conflict.
    package static func overlap(_ a: SocketAddress, _ b: SocketAddress) -> Bool {
        func covers(_ wide: SocketAddress, _ other: SocketAddress) -> Bool {
            if wide.ipAddress == "::" { return true }
            return wide.ipAddress == "0.0.0.0" && other.protocol == .inet
        }
        return a.port == b.port && a.port != 0 && (a == b || covers(a, b) || covers(b, a))
    }
}
