import Dispatch
import KVClient
import MartletFileAccess
import Synchronization

/// Determines the default advertised address, also while the network is still coming up.
struct AdvertisedAddress {
    /// A search for the route on a thread of its own, because a silent resolver blocks it.
    private final class Lookup: Sendable {
        let route: Mutex<MachineNetwork.Route?> = Mutex(nil)

        init(_ endpoints: [Endpoint]) {
            DispatchQueue.global().async {
                let found: MachineNetwork.Route = MachineNetwork.route(toward: endpoints)
                self.route.withLock { $0 = found }
            }
        }
    }

    private static let pollInterval: Duration = .milliseconds(500)
    private static let lookupPollInterval: Duration = .milliseconds(5)
    private static let lookupWait: Duration = .seconds(1)
    /// How long a machine with a local member waits for the network that it had before.
    private static let networkWait: Duration = .seconds(60)
    private static let maxBytes: Int = 256

    private let endpoints: [Endpoint]
    private let addressPath: String
    private let interfacePath: String
    private let patience: ContinuousClock.Instant = .now + networkWait
    /// The previous run's address, unless that was loopback. Its interface may be unknown.
    private let saved: MachineNetwork.Address?
    private var lookup: Lookup?

    init(toward endpoints: [Endpoint], stateDirectory: String) {
        func read(_ path: String) -> String {
            let bytes: [UInt8] = (try? FileBytes.read(path, maxBytes: Self.maxBytes)) ?? []
            return String(decoding: bytes, as: UTF8.self).filter { !$0.isWhitespace }
        }
        self.endpoints = endpoints
        addressPath = stateDirectory + "/address"
        interfacePath = stateDirectory + "/address-interface"
        let address = MachineNetwork.Address(
            text: read(addressPath), interface: read(interfacePath))
        saved = address.text.isEmpty || MachineNetwork.isLocal(address.text) ? nil : address
    }

    /// For commands that register nothing, and so need not wait for the network.
    static func guess(toward endpoints: [Endpoint]) -> String {
        if case .from(let address) = MachineNetwork.route(toward: endpoints) { return address }
        return MachineNetwork.external.first?.text ?? MachineNetwork.loopback
    }

    /// Returns the address and saves it; nil if the network is not ready.
    mutating func find() async -> String? {
        let route: MachineNetwork.Route = await route()
        let own: [MachineNetwork.Address] = MachineNetwork.external
        guard let address = choose(from: own, route) else { return nil }
        let interface: String = own.first { $0.text == address }?.interface ?? ""
        // The agent reports an unusable state directory.
        try? AtomicFile.write(Array(address.utf8), to: addressPath, isSynced: false)
        try? AtomicFile.write(Array(interface.utf8), to: interfacePath, isSynced: false)
        return address
    }

    /// Returns nil if the task is cancelled.
    mutating func wait() async -> String? {
        while (try? await Task.sleep(for: Self.pollInterval)) != nil {
            if let address = await find() { return address }
        }
        return nil
    }

    /// A lookup that takes too long goes on, and serves a later call.
    private mutating func route() async -> MachineNetwork.Route {
        let current: Lookup = lookup.take() ?? Lookup(endpoints)
        let deadline: ContinuousClock.Instant = .now + Self.lookupWait
        while (try? await Task.sleep(for: Self.lookupPollInterval)) != nil {
            if let route = current.route.withLock({ $0 }) { return route }
            if .now >= deadline { break }
        }
        lookup = current
        return .unknown
    }

    /// With loopback endpoints no route selects an address, so the first of these applies:
    ///
    /// 1. The machine's first address, if its interface has the default route, and the saved
    ///    address is IPv6 or on an interface without that route.
    /// 2. The saved address, if the machine still has it.
    /// 3. A new address of the same interface.
    /// 4. The machine's first address. If one was saved, it first waits `networkWait` for 2 or 3.
    private func choose(from own: [MachineNetwork.Address], _ route: MachineNetwork.Route)
        -> String?
    {
        let kept: MachineNetwork.Address? = own.first { $0.text == saved?.text }
        switch route {
        case .from(let address): return address
        case .unknown: return kept?.text
        case .local(let hasOtherEndpoints):
            // A first start before DHCP may have saved a bridge's address.
            if let kept, !MachineNetwork.hasDefaultRoute(kept) || kept.isIPv6,
                let first = own.first, MachineNetwork.hasDefaultRoute(first)
            {
                return first.text
            }
            if let address = kept ?? own.first(where: succeedsSaved) { return address.text }
            guard saved == nil || .now >= patience else { return nil }
            return own.first?.text ?? (hasOtherEndpoints ? nil : MachineNetwork.loopback)
        }
    }

    /// Whether the previous run's network is up again, and has given the machine this address.
    private func succeedsSaved(_ address: MachineNetwork.Address) -> Bool {
        guard let saved, saved.isIPv6 == address.isIPv6 else { return false }
        return saved.interface.isEmpty
            ? MachineNetwork.hasDefaultRoute(address) : address.interface == saved.interface
    }
}
