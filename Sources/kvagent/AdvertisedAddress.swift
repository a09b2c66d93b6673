import FileAccess
import FoundationEssentials
import Glibc
import KVClient
import Logging
import NIOCore
import NIOPosix

/// Determines the default advertised address.
enum AdvertisedAddress {
    private static let pollInterval: Duration = .milliseconds(500)
    /// How long a machine with a local member waits for the network that it had before.
    private static let networkWait: Duration = .seconds(60)
    private static let maxBytes: Int = 256

    /// For commands that register nothing, and so need not wait for the network.
    static func guess(toward endpoints: [Endpoint]) -> String {
        find(toward: endpoints) ?? firstExternal ?? loopback
    }

    /// Waits for a route to the store, unless the machine still has the previous run's address.
    /// Returns nil if the task is cancelled.
    static func wait(toward endpoints: [Endpoint], stateDirectory: String, log: Logger) async
        -> String?
    {
        let path: String = stateDirectory + "/address"
        let saved: [UInt8] = (try? FileBytes.read(path, maxBytes: maxBytes)) ?? []
        var isReported: Bool = false
        let hadNetwork: Bool = !saved.isEmpty && !isLocal(String(decoding: saved, as: UTF8.self))
        let patience: ContinuousClock.Instant = .now + (hadNetwork ? networkWait : .zero)
        repeat {
            if let address = find(toward: endpoints), !isLocal(address) || .now >= patience {
                // The agent reports an unusable state directory.
                try? FileManager.default.createDirectory(
                    atPath: stateDirectory, withIntermediateDirectories: true)
                try? AtomicFile.write(Array(address.utf8), to: path, isSynced: false)
                return address
            }
            if let address = own.first(where: { !isLocal($0) && $0.utf8.elementsEqual(saved) }) {
                return address
            }
            if !isReported {
                log.warning(
                    "waiting for an address that routes to the cluster; check --endpoints, or set --address"
                )
            }
            isReported = true
        } while (try? await Task.sleep(for: pollInterval)) != nil
        return nil
    }

    /// The local address that routes to the store. If the store is on this machine, it is the first
    /// address that is neither loopback nor link-local.
    private static func find(toward endpoints: [Endpoint]) -> String? {
        var localCount: Int = 0
        for endpoint in endpoints {
            guard
                let target = try? SocketAddress.makeAddressResolvingHost(
                    endpoint.host, port: endpoint.port)
            else { continue }
            if let address = address(toward: target), !isLocal(address) { return address }
            if target.ipAddress.map(isLocal) == true { localCount += 1 }
        }
        guard localCount > 0 else { return nil }
        return firstExternal ?? (localCount == endpoints.count ? loopback : nil)
    }

    private static var own: [String] {
        ((try? System.enumerateDevices()) ?? []).compactMap { $0.address?.ipAddress }
    }

    private static var firstExternal: String? {
        let addresses: [String] = own.filter { !isLocal($0) }
        return addresses.first { !$0.contains(":") } ?? addresses.first
    }

    private static var loopback: String {
        own.contains("::1") && !own.contains("127.0.0.1") ? "::1" : "127.0.0.1"
    }

    private static func isLocal(_ address: String) -> Bool {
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
            decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
