import FoundationEssentials
import Glibc
import MartletTemplateFunctions

/// The network interface addresses of this node.
enum NetworkInterfaces {
    private static let flags: [(Int32, String)] = [
        (Int32(IFF_UP), "up"), (Int32(IFF_LOOPBACK), "loopback"),
        (Int32(IFF_BROADCAST), "broadcast"), (Int32(IFF_MULTICAST), "multicast"),
    ]

    static var addresses: [InterfaceAddress] {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&first) == 0 else { return [] }
        defer { freeifaddrs(first) }
        let defaults = interfacesWithDefaultRoute()
        var addresses: [InterfaceAddress] = []
        var next = first
        while let entry = next?.pointee {
            next = entry.ifa_next
            guard let address = entry.ifa_addr, let text = text(address) else { continue }
            let name = String(cString: entry.ifa_name)
            let names = flags.filter { Int32(bitPattern: entry.ifa_flags) & $0.0 != 0 }.map(\.1)
            addresses.append(
                InterfaceAddress(
                    interface: name, address: text,
                    prefixLength: entry.ifa_netmask.map(prefixLength) ?? 0, flags: Set(names),
                    hasDefaultRoute: defaults.contains(name)))
        }
        return addresses
    }

    private static func text(_ address: UnsafeMutablePointer<sockaddr>) -> String? {
        let family = Int32(address.pointee.sa_family)
        guard family == AF_INET || family == AF_INET6 else { return nil }
        let size =
            family == AF_INET ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let result = getnameinfo(
            address, socklen_t(size), &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
        guard result == 0 else { return nil }
        // Drop the zone of `fe80::1%eth0`, because the interface is a separate field.
        let bytes = text.prefix { $0 != 0 && $0 != CChar(UInt8(ascii: "%")) }
        return String(decoding: bytes.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    private static func prefixLength(_ mask: UnsafeMutablePointer<sockaddr>) -> Int {
        let isVersion4 = Int32(mask.pointee.sa_family) == AF_INET
        let (start, size) = isVersion4 ? (4, 4) : (8, 16)
        let bytes = UnsafeRawBufferPointer(start: UnsafeRawPointer(mask) + start, count: size)
        return bytes.reduce(0) { $0 + $1.nonzeroBitCount }
    }

    /// The second column of `/proc/net/route` is the destination, which is zero for a default
    /// route.
    private static func interfacesWithDefaultRoute() -> Set<String> {
        guard let data = try? Data(contentsOf: URL(filePath: "/proc/net/route")) else { return [] }
        let lines = String(decoding: data, as: UTF8.self).split(separator: "\n").dropFirst()
        return Set(
            lines.compactMap { line in
                let columns = line.split(separator: "\t")
                guard columns.count > 1, columns[1].allSatisfy({ $0 == "0" }) else { return nil }
                return String(columns[0])
            })
    }
}
