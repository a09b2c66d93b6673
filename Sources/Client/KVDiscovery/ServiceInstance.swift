// KVDiscovery: service discovery and client-side load balancing.
//
// An instance is a key such as `/services/web/web-1`, attached to a lease. An unhealthy instance
// moves to `/services/.critical/` until it recovers, so readers that ignore health, such as gRPC's
// resolver for etcd, never use it.
//
// Guarantees. Records in all common formats are accepted (`InstanceReader`). An invalid value
// affects only its own instance, and is reported. During an outage the last known instances remain.
//
// Limits. Weights and health are as registered by each instance's owner. `ServicePool` adds circuit
// breakers for the failures that it observes.

import KVClient
import MartletIPAddresses
import MartletTextDecoding

/// One registered instance of a service.
public struct ServiceInstance: Hashable, Sendable {
    /// The health of an instance, ordered from best to worst.
    public enum Status: String, Sendable, CaseIterable, Comparable {
        case passing
        case warning
        /// Unhealthy, and out of service.
        case critical
        /// Taken out of service by an operator.
        case maintenance

        /// Orders a healthier status first.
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

        /// Whether an instance with this status receives traffic.
        public var isInService: Bool { self < .critical }
    }

    /// The latest result of a health check.
    public struct Check: Hashable, Sendable {
        /// The display name.
        public var name: String
        /// The status that the check last reported.
        public var status: Status
        /// The check's output, or the note of its last TTL update.
        public var reason: String
        /// Unique on the node; empty if the writer gave none.
        public var id = ""
        /// The description from the check's definition.
        public var notes = ""
        /// `http`, `tcp`, `grpc`, `script`, `ttl` or `maintenance`; empty if unknown.
        public var kind = ""

        /// Creates a result.
        public init(name: String, status: Status, reason: String = "") {
            self.name = name
            self.status = status
            self.reason = reason
        }
    }

    /// The service's name.
    public var service: String
    /// The ID, which is unique within the service.
    public var id: String
    /// A host name or an IP address. IPv6 addresses have no brackets.
    public var host: String
    /// The port; 0 if there is none.
    public var port: Int
    /// Tags for filtering instances.
    public var tags: [String] = []
    /// Arbitrary key-value pairs from the registration.
    public var metadata: [String: String] = [:]
    /// The health status.
    public var status = Status.passing
    /// The share of traffic relative to the service's other instances; 0 for none.
    public var weight = 1
    /// The weight while the status is `warning`.
    public var warningWeight = 1
    /// The name of the node that it runs on; empty if unknown.
    public var node = ""
    /// The failure domain that it runs in, such as a data center; empty if unknown.
    public var zone: String = ""
    /// The health check results that determine the status.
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
    /// Nil if no check is marked as a copy of the node's.
    package var nodeShare: NodeShare?

    /// Compares all properties. Names and tags are equal only if their bytes are, like keys.
    public static func == (left: ServiceInstance, right: ServiceInstance) -> Bool {
        func same<Value: Equatable>(_ value: (ServiceInstance) -> Value) -> Bool {
            value(left) == value(right)
        }
        return same(\.id.exact) && same(\.service.exact) && same(\.host.exact) && same(\.node.exact)
            && same(\.localID.exact) && same(\.port) && same(\.status) && same(\.weight)
            && same(\.warningWeight) && same(\.metadata) && same(\.zone) && same(\.checks)
            && same(\.nodeAddress) && same(\.usesNodeAddress) && same(\.enablesTagOverride)
            && same(\.taggedAddresses) && same(\.applied) && same(\.nodeShare)
            && left.tags.elementsEqual(right.tags) { $0.exact == $1.exact }
    }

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

    /// Creates a passing instance.
    public init(service: String, id: String, host: String, port: Int) {
        self.service = service
        self.id = id
        self.host = host
        self.port = port
    }

    /// `host:port`, with brackets around an IPv6 address; without a port only the host.
    public var address: String { Authority.text(host: host, port: port == 0 ? nil : port) }

    /// The weight for the current status.
    public var currentWeight: Int {
        switch status {
        case .passing: weight
        case .warning: warningWeight
        case .critical, .maintenance: 0
        }
    }
}
