import KVDiscovery
import Logging
import NIOCore

/// Starts and stops this node's TCP proxies, and keeps their instances up to date.
package actor PortKeeper {
    private struct Open {
        let port: ServicePort
        var channel: (any Channel)?
        var trouble: String?
    }

    private let machine: ServiceDefinition.Machine
    private let eventLoops: any EventLoopGroup
    private let clients: ClientBudget
    private let log: Logger
    private var ports: [Int: Open] = [:]
    private var directory: ServiceDirectory?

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
    package func replace(_ definitions: [PortDefinition]) async {
        for (number, open) in ports where !definitions.contains(open.port.definition) {
            try? await open.channel?.close()
            ports[number] = nil
        }
        for definition in definitions where ports[definition.port] == nil {
            let port = ServicePort(definition, preferring: preference(of: definition), log: log)
            if let directory { port.update(directory.instances(matching: definition.service)) }
            var open = Open(port: port)
            // Registered before binding suspends, so that instance updates reach the proxy
            // meanwhile.
            ports[definition.port] = open
            do {
                open.channel = try await port.open(on: eventLoops, clients)
            } catch {
                open.trouble = "cannot listen on the port: \(error)"
                log.error(
                    "cannot listen for a TCP proxy; free the port or change its listen setting",
                    metadata: ["port": "\(definition.port)", "cause": "\(error)"])
            }
            ports[definition.port] = open
        }
    }

    private func preference(of definition: PortDefinition) -> ZonePreference? {
        guard definition.prefersZone ?? machine.prefersZone else { return nil }
        if machine.zone == nil {
            log.warning(
                "prefer_zone has no effect, because the agent has no zone; start it with --zone",
                metadata: ["port": "\(definition.port)"])
        }
        return machine.zone
    }

    /// Updates the instances of all proxies.
    package func heard(_ directory: ServiceDirectory) {
        self.directory = directory
        for open in ports.values {
            open.port.update(directory.instances(matching: open.port.definition.service))
        }
    }

    /// The state of one proxy.
    package struct Status: Sendable {
        package let definition: PortDefinition
        /// The number of open connections.
        package let connections: Int
        /// The number of instances that receive connections.
        package let instances: Int
        /// Why the proxy is not listening; nil if it is.
        package let trouble: String?
    }

    /// The state of all proxies, ordered by port.
    package var status: [Status] {
        ports.sorted { $0.key < $1.key }.map { _, open in
            let load = open.port.load
            return Status(
                definition: open.port.definition, connections: load.connections,
                instances: load.instances, trouble: open.trouble)
        }
    }
}
