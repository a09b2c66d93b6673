import KVClient
import Logging
import NIOCore

/// The agent's DNS interface. It can start before the rest, which needs the machine's address.
package struct NameService: Sendable {
    let port: ListeningPort
    /// Shared with the agent's other listeners.
    let clients: ClientBudget
    private let client: KVClient
    private let settings: AgentSettings
    private let eventLoops: any EventLoopGroup
    private let log: Logger
    private let resolver: DNSResolver
    private let firstSource = ChangeSignal()

    /// Creates the service. Call `run` to start it.
    package init(
        _ client: KVClient, _ settings: AgentSettings, _ descriptors: DescriptorShares,
        on eventLoops: any EventLoopGroup, log: Logger
    ) {
        self.client = client
        self.settings = settings
        self.eventLoops = eventLoops
        self.log = log
        port = ListeningPort("DNS", at: settings.dns, log: log)
        clients = ClientBudget(descriptors, log: log)
        resolver = DNSResolver(client, settings, log: log)
    }

    /// Listens as soon as there are instances to answer from, until the task is cancelled.
    package func run() async {
        async let records: Void = resolver.followRecords()
        await firstSource.wait(until: .distantFuture)
        let server: DNSServer? = await port.bind { address in
            try await DNSServer.open(
                host: address.host, port: address.port, clients, on: eventLoops
            ) {
                await resolver.resolve($0)
            }
        }
        await server?.run()
        await records
    }

    /// Follows the instances in place of the agent, until the task is cancelled. The agent then
    /// finds them in the cache.
    package func followInstances() async {
        guard settings.dns != nil else { return }
        let instances = InstanceFollower(client, settings, log: log)
        // Without an address, this node is known only from the catalog, like any other.
        var machine: ServiceDefinition.Machine = settings.machine
        machine.node = ""
        await use(instances, on: machine)
        await instances.run(relay: { _ in }, observer: { _, _ in })
    }

    func use(_ instances: InstanceFollower, on machine: ServiceDefinition.Machine) async {
        await resolver.use(instances, on: machine)
        firstSource.fire()
    }
}
