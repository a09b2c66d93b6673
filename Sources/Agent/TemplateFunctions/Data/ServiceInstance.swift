/// A service name with the tags of its instances.
public struct ServiceSummary: Sendable, Hashable {
    /// The service's name.
    public var name: String
    /// The tags, without duplicates.
    public var tags: [String]

    /// Creates a summary.
    public init(name: String, tags: [String]) {
        self.name = name
        self.tags = tags
    }
}

/// A node that hosts services.
public struct ServiceNode: Sendable, Hashable {
    /// The node name.
    public var name: String
    /// A unique ID, which distinguishes nodes with the same name.
    public var id: String
    /// The advertised address.
    public var address: String
    /// Additional addresses by tag, such as `wan`.
    public var taggedAddresses: [String: String]
    /// Key-value metadata.
    public var metadata: [String: String]

    /// Creates a node.
    public init(
        name: String, id: String = "", address: String,
        taggedAddresses: [String: String] = [:], metadata: [String: String] = [:]
    ) {
        self.name = name
        self.id = id
        self.address = address
        self.taggedAddresses = taggedAddresses
        self.metadata = metadata
    }
}

/// An instance of a service.
public struct ServiceInstance: Sendable {
    /// A health status, ordered from best to worst.
    public enum Status: String, Sendable, CaseIterable {
        case passing, warning, critical
        /// Maintenance mode takes the instance out of service.
        case maintenance
    }

    /// A health check with its latest result.
    public struct Check: Sendable {
        /// The check ID, which is unique within the instance.
        public var id: String
        /// The display name.
        public var name: String
        /// The current status.
        public var status: Status
        /// A description for operators.
        public var notes: String
        /// The check's output.
        public var output: String

        /// Creates a check.
        public init(
            id: String, name: String, status: Status, notes: String = "", output: String = ""
        ) {
            self.id = id
            self.name = name
            self.status = status
            self.notes = notes
            self.output = output
        }
    }

    /// A host and port.
    public struct Address: Sendable {
        /// A host name or IP address.
        public var host: String
        /// The port number.
        public var port: Int

        /// Creates an address.
        public init(host: String, port: Int) {
            self.host = host
            self.port = port
        }
    }

    /// The service's name.
    public var service: String
    /// The instance ID, which is unique on its node.
    public var id: String
    /// The node that hosts the instance.
    public var node: ServiceNode
    /// The instance's address; empty if it is the node's.
    public var address: String
    /// The advertised port.
    public var port: Int
    /// Tags for filtering.
    public var tags: [String]
    /// The aggregated health status.
    public var status: Status
    /// Key-value metadata.
    public var metadata: [String: String]
    /// Additional addresses by tag.
    public var taggedAddresses: [String: Address]
    /// The checks of the instance and of its node.
    public var checks: [Check]
    /// The load-balancing weight in the passing and warning states.
    public var weights: (passing: Int, warning: Int)

    /// Creates an instance.
    public init(
        service: String, id: String, node: ServiceNode, address: String = "", port: Int,
        tags: [String] = [], status: Status = .passing, metadata: [String: String] = [:],
        taggedAddresses: [String: Address] = [:], checks: [Check] = [],
        weights: (passing: Int, warning: Int) = (1, 1)
    ) {
        self.service = service
        self.id = id
        self.node = node
        self.address = address
        self.port = port
        self.tags = tags
        self.status = status
        self.metadata = metadata
        self.taggedAddresses = taggedAddresses
        self.checks = checks
        self.weights = weights
    }
}
