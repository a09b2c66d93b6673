import Glibc
import KVClient
import MartletFileAccess
import NIOCore
import NIOPosix

/// What the kernel and the resolver say about this machine's addresses.
enum MachineNetwork {
    struct Address {
        let text: String
        let interface: String

        var isIPv6: Bool { text.contains(":") }
    }

    /// How the machine reaches the store.
    enum Route: Sendable {
        case from(String)
        /// Over loopback, which says nothing about the machine's address.
        case local(hasOtherEndpoints: Bool)
        case unknown
    }

    private static let maxRouteTableBytes: Int = 16 << 20

    /// Blocks its thread while it resolves host names.
    static func route(toward endpoints: [Endpoint]) -> Route {
        var localCount: Int = 0
        for endpoint in endpoints {
            guard
                let target = try? SocketAddress.makeAddressResolvingHost(
                    endpoint.host, port: endpoint.port)
            else { continue }
            if let address = address(toward: target), !isLocal(address) { return .from(address) }
            if target.ipAddress.map(isLocal) == true { localCount += 1 }
        }
        return localCount > 0 ? .local(hasOtherEndpoints: localCount < endpoints.count) : .unknown
    }

    private static var all: [Address] {
        ((try? System.enumerateDevices()) ?? []).compactMap { device in
            device.address?.ipAddress.map { Address(text: $0, interface: device.name) }
        }
    }

    /// The addresses that are neither loopback nor link-local, IPv4 first.
    static var external: [Address] {
        let addresses: [Address] = all.filter { !isLocal($0.text) }
        return addresses.filter { !$0.isIPv6 } + addresses.filter(\.isIPv6)
    }

    static var loopback: String {
        let own: [String] = all.map(\.text)
        return own.contains("::1") && !own.contains("127.0.0.1") ? "::1" : "127.0.0.1"
    }

    /// Whether an IPv4 default route leaves through the address's interface.
    static func hasDefaultRoute(_ address: Address) -> Bool {
        let table: [UInt8] =
            (try? FileBytes.read("/proc/net/route", maxBytes: maxRouteTableBytes)) ?? []
        // A line begins with the interface and the destination.
        return table.split(separator: UInt8(ascii: "\n")).contains {
            $0.starts(with: "\(address.interface)\t00000000\t".utf8)
        }
    }

    static func isLocal(_ address: String) -> Bool {
        address.hasPrefix("127.") || address.hasPrefix("fe80:")
            || ["::1", "::", "0.0.0.0"].contains(address)
    }

    /// Connecting a datagram socket sends nothing, but selects the route and the source address.
    private static func address(toward target: SocketAddress) -> String? {
        let family: Int32 = target.protocol == .inet6 ? AF_INET6 : AF_INET
        let descriptor: Int32 = socket(
            family, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        let isConnected: Bool = target.withSockAddr { connect(descriptor, $0, socklen_t($1)) == 0 }
        guard isConnected else { return nil }
        var storage = sockaddr_storage()
        var size = socklen_t(MemoryLayout.size(ofValue: storage))
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let isKnown: Bool = withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                getsockname(descriptor, address, &size) == 0
                    && getnameinfo(
                        address, size, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST) == 0
            }
        }
        guard isKnown else { return nil }
        return String(
            decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
