import KVDiscovery
import Logging
import NIOCore

/// Keeps the ports of this machine open, and tells them which instances there are.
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

    /// A keeper without ports.
    package init(
        _ machine: ServiceDefinition.Machine, _ clients: ClientBudget,
        on eventLoops: any EventLoopGroup, log: Logger
    ) {
        self.machine = machine
        self.eventLoops = eventLoops
        self.clients = clients
        self.log = log
    }

    /// Replaces the ports. Connections through those that are gone go on until they end by themselves.
    package func replace(_ definitions: [PortDefinition]) async {
        for (number, open) in ports where !definitions.contains(open.port.definition) {
            try? await open.channel?.close()
            ports[number] = nil
        }
        for definition in definitions where ports[definition.port] == nil {
            let port = ServicePort(definition, preferring: preference(of: definition), log: log)
            if let directory { port.update(directory.instances(matching: definition.service)) }
            var open = Open(port: port)
            // Registered before binding suspends, so that `heard` reaches it meanwhile.
            ports[definition.port] = open
            do {
                open.channel = try await port.open(on: eventLoops, clients)
            } catch {
                open.trouble = "the port can't be taken: \(error)"
                log.error(
                    "a port can't be taken; choose another one, or end who has it",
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

    /// The services look like this now.
    package func heard(_ directory: ServiceDirectory) {
        self.directory = directory
        for open in ports.values {
            open.port.update(directory.instances(matching: open.port.definition.service))
        }
    }

    /// A port and how it is.
    package struct Status: Sendable {
        /// The port.
        package let definition: PortDefinition
        /// Connections that are open now.
        package let connections: Int
        /// Instances that take connections.
        package let instances: Int
        /// Why it doesn't work; nil if it does.
        package let trouble: String?
    }

    /// All ports, by their numbers.
    package var status: [Status] {
        ports.sorted { $0.key < $1.key }.map { _, open in
            let load = open.port.load
            return Status(
                definition: open.port.definition, connections: load.connections,
                instances: load.instances, trouble: open.trouble)
        }
    }
}
