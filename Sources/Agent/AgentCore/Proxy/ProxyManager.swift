import KVDiscovery
import Logging
import MartletTextDecoding
import NIOCore

/// Starts and stops this node's TCP proxies, and keeps their instances up to date.
package actor ProxyManager {
    private struct Listener {
        let proxy: TCPProxy
        var channel: (any Channel)?
        var error: String?
    }

    private let machine: ServiceDefinition.Machine
    private let eventLoops: any EventLoopGroup
    private let clients: ClientBudget
    private let log: Logger
    private var proxies: [Int: Listener] = [:]
    private var directory: ServiceDirectory?
    private let retries = Wakeups()

    /// Creates a manager without proxies.
    package init(
        _ machine: ServiceDefinition.Machine, _ clients: ClientBudget,
        on eventLoops: any EventLoopGroup, log: Logger
    ) {
        self.machine = machine
        self.eventLoops = eventLoops
        self.clients = clients
        self.log = log
    }

    /// Replaces the proxies. Open connections through a removed proxy continue until they close.
    package func replace(_ definitions: [ProxyDefinition]) async {
        for (number, open) in proxies where !definitions.contains(open.proxy.definition) {
            try? await proxies.removeValue(forKey: number)?.channel?.close()
        }
        for definition in definitions where proxies[definition.port] == nil {
            let port = TCPProxy(definition, preferring: preference(of: definition), log: log)
            if let directory { port.update(directory.instances(matching: definition.service)) }
            // Registered before binding suspends, so that instance updates reach the proxy
            // meanwhile.
            proxies[definition.port] = Listener(proxy: port)
            await bind(port)
        }
    }

    /// Retries the ports that are busy, until the task is cancelled.
    func run() async {
        for await _ in retries {
            for listener in proxies.values where listener.error != nil {
                await bind(listener.proxy)
            }
        }
    }

    private func bind(_ proxy: TCPProxy) async {
        let port: Int = proxy.definition.port
        do {
            let channel: any Channel = try await proxy.open(on: eventLoops, clients)
            guard proxies[port]?.proxy === proxy else { return try await channel.close() }
            proxies[port] = Listener(proxy: proxy, channel: channel)
        } catch {
            guard proxies[port]?.proxy === proxy else { return }
            if proxies[port]?.error == nil {
                log.error(
                    "cannot listen for a TCP proxy; free the port or change its listen setting",
                    metadata: ["port": "\(port)", "cause": "\(error)"])
            }
            proxies[port]?.error = "cannot listen on the port: \(error)"
            retries.wake(at: .now + ListeningPort.retryInterval)
        }
    }

    private func preference(of definition: ProxyDefinition) -> ZonePreference? {
        guard definition.prefersZone ?? machine.prefersZone else { return nil }
        if machine.zone == nil {
            log.warning(
                "prefer_zone has no effect, because the agent has no zone; start it with --zone",
                metadata: ["port": "\(definition.port)"])
        }
        return machine.zone
    }

    /// Updates the proxies whose services have changed, and all of them at the first call.
    func instancesChanged(_ directory: ServiceDirectory, changed: Set<InstanceCatalog.Topic>) {
        let isFirst: Bool = self.directory == nil
        self.directory = directory
        for open in proxies.values
        where isFirst
            || changed.contains(.service(open.proxy.definition.service.lowercased().exact))
        {
            open.proxy.update(directory.instances(matching: open.proxy.definition.service))
        }
    }

    /// The state of one proxy.
    package struct Status: Sendable {
        package let definition: ProxyDefinition
        /// The number of open connections.
        package let connections: Int
        /// The number of instances that receive connections.
        package let instances: Int
        /// Why the proxy is not listening; nil if it is.
        package let error: String?
    }

    /// The state of all proxies, ordered by port.
    package var status: [Status] {
        proxies.sorted { $0.key < $1.key }.map { _, open in
            let load = open.proxy.load
            return Status(
                definition: open.proxy.definition, connections: load.connections,
                instances: load.instances, error: open.error)
        }
    }
}
