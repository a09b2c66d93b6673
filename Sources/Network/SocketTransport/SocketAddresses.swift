import Glibc
import MartletIPAddresses
import NIOCore

/// Creates a non-blocking TCP socket for the address's family.
///
/// - Throws: `IOError` if the socket cannot be created.
func makeSocket(for address: SocketAddress) throws -> Int32 {
    let isIPv6 = address.protocol == .inet6
    let kind = SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue
    let descriptor = socket(isIPv6 ? AF_INET6 : AF_INET, Int32(kind), 0)
    guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
    if isIPv6 {
        // Make `::` accept IPv4 too, regardless of the system's default.
        setSocketOption(descriptor, level: Int32(IPPROTO_IPV6), IPV6_V6ONLY, to: 0)
    }
    return descriptor
}

/// Resolves a host to its addresses, in the order in which to try them (RFC 6724). It may block.
func resolve(_ host: String, port: Int, flags: Int32 = 0) -> Result<[SocketAddress], ConnectError> {
    var hints = addrinfo()
    hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
    hints.ai_flags = flags
    var list: UnsafeMutablePointer<addrinfo>?
    let code = getaddrinfo(host, String(port), &hints, &list)
    guard code == 0 else {
        let reason = String(cString: gai_strerror(code))
        return .failure(ConnectError(failures: [], resolution: "cannot resolve \(host): \(reason)"))
    }
    defer { freeaddrinfo(list) }
    let entries = sequence(first: list) { $0?.pointee.ai_next }.prefix { $0 != nil }
    return .success(entries.compactMap { $0?.pointee.ai_addr.flatMap { SocketAddress($0) } })
}

extension SocketAddress {
    /// Converts a `sockaddr`. Returns nil unless it is IPv4 or IPv6.
    init?(_ address: UnsafePointer<sockaddr>) {
        let bytes = UnsafeRawPointer(address)
        switch Int32(address.pointee.sa_family) {
        case AF_INET: self.init(bytes.loadUnaligned(as: sockaddr_in.self))
        case AF_INET6: self.init(bytes.loadUnaligned(as: sockaddr_in6.self))
        default: return nil
        }
    }

    /// Reads a descriptor's address with `getsockname` or `getpeername`.
    init?(
        nameOf descriptor: Int32,
        _ name: (Int32, UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> Int32
    ) {
        var storage = sockaddr_storage()
        var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let address = withUnsafeMutablePointer(to: &storage) { storage in
            storage.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                name(descriptor, address, &size) == 0 ? SocketAddress(address) : nil
            }
        }
        guard let address else { return nil }
        self = address.unmapped
    }

    /// The address with an IPv4-mapped form (`::ffff:a.b.c.d`), as dual-stack sockets report it,
    /// converted to IPv4.
    var unmapped: SocketAddress {
        guard case .v6 = self, let port, let host = ipAddress, host.hasPrefix("::ffff:") else {
            return self
        }
        return (try? SocketAddress(ipAddress: String(host.dropFirst(7)), port: port)) ?? self
    }
}

extension SocketAddress {
    /// The address formatted as `host:port`, with brackets around an IPv6 host.
    package var text: String {
        guard let host = ipAddress, let port else { return description }
        return Authority.text(host: host, port: port)
    }
}
