import Glibc
import KVClient
import NIOCore
import NIOPosix

/// This machine's host name.
enum HostName {
    static var current: String {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return "" }
        return String(
            decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}

/// Determines the default advertised address.
enum AdvertisedAddress {
    /// The local address that routes to the store. If the store is on this machine, it is the first
    /// address that is neither loopback nor link-local.
    static func find(toward endpoints: [Endpoint]) -> String {
        for endpoint in endpoints {
            guard let address = address(toward: endpoint), !isLocal(address) else { continue }
            return address
        }
        let devices = (try? System.enumerateDevices()) ?? []
        let all = devices.compactMap { $0.address?.ipAddress }
        let addresses = all.filter { !isLocal($0) }
        let loopback = all.contains("::1") && !all.contains("127.0.0.1") ? "::1" : "127.0.0.1"
        return addresses.first { !$0.contains(":") } ?? addresses.first ?? loopback
    }

    private static func isLocal(_ address: String) -> Bool {
        address.hasPrefix("127.") || address == "::1" || address.hasPrefix("fe80:")
    }

    /// Connecting a datagram socket sends nothing, but selects the route and the source address.
    private static func address(toward endpoint: Endpoint) -> String? {
        guard
            let target = try? SocketAddress.makeAddressResolvingHost(
                endpoint.host, port: endpoint.port)
        else { return nil }
        let family = target.protocol == .inet6 ? AF_INET6 : AF_INET
        let descriptor = socket(
            family, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        let isConnected = target.withSockAddr { connect(descriptor, $0, socklen_t($1)) == 0 }
        guard isConnected else { return nil }
        var storage = sockaddr_storage()
        var size = socklen_t(MemoryLayout.size(ofValue: storage))
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let isKnown = withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                getsockname(descriptor, address, &size) == 0
                    && getnameinfo(
                        address, size, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST) == 0
            }
        }
        guard isKnown else { return nil }
        return String(
            decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}

/// The default of `--state`.
enum StateDirectory {
    static var defaultPath: String {
        // systemd sets this to the directory that it created for the unit.
        if let folder = variable("STATE_DIRECTORY") { return folder }
        if geteuid() == 0 { return "/var/lib/kvagent" }
        if let folder = variable("XDG_STATE_HOME") { return folder + "/kvagent" }
        return (variable("HOME") ?? "/tmp") + "/.local/state/kvagent"
    }

    private static func variable(_ name: String) -> String? {
        guard let value = getenv(name) else { return nil }
        let text = String(cString: value)
        return text.hasPrefix("/") ? text : nil
    }
}
