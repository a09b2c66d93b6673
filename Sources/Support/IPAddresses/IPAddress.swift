#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// An IPv4 or IPv6 address.
package struct IPAddress: Hashable, Sendable {
    /// The prefix of an IPv4-mapped IPv6 address (RFC 4291, 2.5.5.2).
    private static let mappedPrefix: [UInt8] = Array(repeating: 0, count: 10) + [0xff, 0xff]

    /// 4 or 16 bytes in network order.
    package let bytes: [UInt8]

    package var isIPv6: Bool { bytes.count == 16 }

    /// 16 bytes; an IPv4 address is mapped.
    var ipv6Bytes: [UInt8] { isIPv6 ? bytes : Self.mappedPrefix + bytes }

    /// Parses the standard notation only. An IPv4-mapped address stays IPv6.
    package init?(strict text: String) {
        let isIPv6 = text.utf8.contains(UInt8(ascii: ":"))
        var bytes = [UInt8](repeating: 0, count: isIPv6 ? 16 : 4)
        // A C string would end at a zero byte.
        guard !text.utf8.contains(0), inet_pton(isIPv6 ? AF_INET6 : AF_INET, text, &bytes) == 1
        else { return nil }
        self.bytes = bytes
    }

    /// Parses the address of a host. A zone (`%eth0`) is ignored, and an IPv4-mapped address becomes
    /// IPv4.
    package init?(_ text: String) {
        guard let address = IPAddress(strict: String(text.prefix { $0 != "%" })) else { return nil }
        self.init(bytes: address.bytes)
    }

    /// Takes 4 or 16 bytes. An IPv4-mapped address becomes IPv4.
    package init?(bytes: [UInt8]) {
        guard bytes.count == 4 || bytes.count == 16 else { return nil }
        self.bytes = bytes.starts(with: Self.mappedPrefix) ? Array(bytes.suffix(4)) : bytes
    }

    /// The standard notation.
    package var text: String {
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        inet_ntop(isIPv6 ? AF_INET6 : AF_INET, bytes, &text, socklen_t(INET6_ADDRSTRLEN))
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(_:)), as: UTF8.self)
    }
}
