import KVRollouts
import KVDiscovery

/// The agent's startup configuration.
package struct AgentSettings: Sendable {
    /// A listen address.
    package typealias Address = (host: String, port: Int)

    /// This node's name and address.
    package var machine: ServiceDefinition.Machine
    /// Labels that rollouts can select in addition to the node name.
    package var labels: [String: String] = [:]
    /// The key layout of service instances in the store.
    package var instances = InstanceKeys()
    /// The directories of service definitions.
    package var serviceDirectories: [String] = []
    /// The directories of template definitions.
    package var templateDirectories: [String] = []
    /// The directories of TCP proxy definitions.
    package var proxyDirectories: [String] = []
    /// The key prefix of definitions in the store, which has `services/`, `templates/` and `ports/`
    /// under it; nil disables them.
    package var storedPrefix: String?
    /// Whether definitions in the store may run programs and write files on this node.
    package var trustsStore = false
    /// The directory of the agent's state files.
    package var stateDirectory: String
    /// True for `--once` and `--dry-run`. Such a run reports no status, and ignores earlier texts of the
    /// templates and what a reload command does to its files.
    package var isOneShot: Bool = false
    package var failureWording: FailureWording = FailureWording(includesOutput: false)
    /// True for a one-shot run while an agent owns the state directory. It leaves the caches and the
    /// node's reports to that agent.
    package var isBesideAgent: Bool = false
    /// The TTL of the lease that keeps this node's instances registered.
    package var ttlSeconds: Int64 = 15
    /// Whether the agent deregisters all instances on shutdown.
    package var deregistersOnShutdown = false
    /// The HTTP listen address; nil disables HTTP.
    package var http: Address?
    /// Access control for the Consul API on the HTTP address; nil disables the API.
    package var consul: ConsulAccess?
    /// The DNS listen address; nil disables DNS.
    package var dns: Address?
    /// The key prefix of DNS records in the format of SkyDNS and CoreDNS; nil disables them.
    package var recordsPrefix: String? = "/skydns/"
    /// The DNS zone that the agent serves.
    package var zone = DNSZone()

    /// Creates the default settings for a node.
    package init(machine: ServiceDefinition.Machine, stateDirectory: String) {
        self.machine = machine
        self.stateDirectory = stateDirectory
    }
}
