// KVDiscovery: which instances of a service there are, and which of them to take.
//
// An instance is a key such as `/services/web/web-1` under a lease. What is well enough to serve stands there;
// what isn't is kept under `/services/.critical/` until it is well again, so that readers which know nothing of
// health, such as gRPC's resolver for etcd, never get it.
//
// Promises. What others have written is understood in every form that is in use (`InstanceReader`); a value that
// makes no sense costs that one instance and is reported. While no server answers, what was known last counts.
//
// Caveats. Weights and health are what the instances' owners say; `ServicePool` adds what it sees itself.

import KVClient

/// One of the programs that make up a service.
public struct ServiceInstance: Hashable, Sendable {
    /// How well it is, the best first.
    public enum Status: String, Sendable, CaseIterable, Comparable {
        case passing
        case warning
        /// Not to be used.
        case critical
        /// Taken out of service by hand.
        case maintenance

        /// A better state comes before a worse one.
        public static func < (left: Status, right: Status) -> Bool {
            left.severity < right.severity
        }

        private var severity: Int {
            switch self {
            case .passing: 0
            case .warning: 1
            case .critical: 2
            case .maintenance: 3
            }
        }

        /// Whether it gets work.
        public var isInService: Bool { self < .critical }
    }

    /// What a check found last.
    public struct Check: Hashable, Sendable {
        /// What people call it.
        public var name: String
        /// Its last result.
        public var status: Status
        /// Why; what the check wrote or was told.
        public var reason: String
        /// Unique on the node; empty if the writer gave none.
        public var id = ""
        /// The description from the check's definition.
        public var notes = ""
        /// `http`, `tcp`, `grpc`, `script`, `ttl` or `maintenance`; empty if unknown.
        public var kind = ""

        /// A result.
        public init(name: String, status: Status, reason: String = "") {
            self.name = name
            self.status = status
            self.reason = reason
        }
    }

    /// The service's name.
    public var service: String
    /// What tells it from the service's other instances.
    public var id: String
    /// An address or a name; IPv6 without brackets.
    public var host: String
    /// 0 if it has none.
    public var port: Int
    /// Words to choose by.
    public var tags: [String] = []
    /// What its owner says of it.
    public var metadata: [String: String] = [:]
    /// How well it is.
    public var status = Status.passing
    /// How much of the load it takes, next to the service's other instances; 0 for none.
    public var weight = 1
    /// The same while it is in the state `warning`.
    public var warningWeight = 1
    /// The machine that it runs on, if somebody said.
    public var node = ""
    /// The failure domain that it runs in, such as a data center; empty if unknown.
    public var zone: String = ""
    /// The results that its status comes from.
    public var checks: [Check] = []
    /// The address of the node, which can differ from `host`; empty if unknown.
    public var nodeAddress = ""
    /// Whether `host` is the node's address because the registration gave none.
    public var usesNodeAddress = false
    /// The ID that Consul's clients see, which is unique only on its node; empty means `id`.
    public var localID = ""
    /// Consul's `EnableTagOverride`, which is stored and reported but has no effect.
    public var enablesTagOverride = false
    /// Additional endpoints by tag, such as `wan`.
    public var taggedAddresses: [String: TaggedAddress] = [:]
    /// The override in effect and the values that it replaced.
    var applied: AppliedOverride?

    /// An additional endpoint of an instance.
    public struct TaggedAddress: Hashable, Sendable {
        /// An address or a host name.
        public var host: String
        /// 0 if it has none.
        public var port: Int

        /// Creates an endpoint.
        public init(host: String, port: Int) {
            self.host = host
            self.port = port
        }
    }

    /// An instance that is well.
    public init(service: String, id: String, host: String, port: Int) {
        self.service = service
        self.id = id
        self.host = host
        self.port = port
    }

    /// `host:port`, with brackets around an IPv6 address; without a port only the host.
    public var address: String {
        let host = host.contains(":") ? "[\(host)]" : host
        return port == 0 ? host : "\(host):\(port)"
    }

    /// The weight that counts now.
    public var currentWeight: Int {
        switch status {
        case .passing: weight
        case .warning: warningWeight
        case .critical, .maintenance: 0
        }
    }
}
