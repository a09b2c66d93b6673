import KVDiscovery
import MartletProbing

/// The definition of a health check.
package struct CheckDefinition: Hashable, Sendable {
    /// The request of an HTTP check.
    package struct Request: Hashable, Sendable {
        /// An `http://` or `https://` URL.
        package var url: String
        package var method = "GET"
        /// The header fields, in order.
        package var header: [Field] = []
        package var body = ""
        /// Whether the check follows redirects and uses the final response.
        package var followsRedirects = true

        /// An HTTP header field.
        package struct Field: Hashable, Sendable {
            package var name: String
            package var value: String
        }
    }

    package typealias TLSSettings = ConnectionProbe.TLSSettings

    /// The type of a check, with its target.
    package enum Probe: Hashable, Sendable {
        /// 2xx is passing, 429 a warning, anything else critical.
        case http(Request, TLSSettings)
        /// Passing if the port accepts a connection and, with `TLSSettings`, completes a TLS
        /// handshake.
        case tcp(host: String, port: Int, TLSSettings?)
        /// Queries the standard gRPC health service about one service, or about the whole server
        /// with "".
        case grpc(host: String, port: Int, service: String, TLSSettings?)
        /// Exit code 0 is passing, 1 a warning, anything else critical.
        case command([String])
        /// A TTL check: the service reports its own status, and is critical without an update for
        /// this long.
        case report(within: Duration)
        /// Passing unless a datagram causes an error.
        case udp(host: String, port: Int)
        /// Passing if the server acknowledges an HTTP/2 ping.
        case h2ping(host: String, port: Int, TLSSettings?)
        /// Always critical, with this reason. It replaces a check that cannot run.
        case unusable(String)

        /// The type of check that Consul reports.
        package var kind: String {
            switch self {
            case .http: "http"
            case .tcp: "tcp"
            case .grpc: "grpc"
            case .command: "script"
            case .report: "ttl"
            case .udp: "udp"
            case .h2ping: "h2ping"
            case .unusable: ""
            }
        }
    }

    /// The check ID, which identifies the check on this node.
    package var id: String
    /// The ID under which the check keeps its state. Services without an `id` share theirs, but
    /// within a service it does not change when a check is appended.
    package var stableID: String { stableDefaultID ?? id }
    /// Nil if the ID is explicit.
    var stableDefaultID: String?
    /// The display name.
    package var name: String
    package var probe: Probe
    /// Nil unless it is a TTL check.
    var ttl: Duration? { if case .report(let ttl) = probe { ttl } else { nil } }
    /// A description for operators.
    package var notes = ""
    /// The time between runs.
    package var interval = Duration.seconds(10)
    /// The timeout of one run.
    package var timeout = Duration.seconds(10)
    /// The status before the first result.
    package var initialStatus = ServiceInstance.Status.critical
    /// The consecutive results that are needed to change the status.
    package var thresholds = Thresholds()
    /// How long the check may be critical before its service is deregistered; nil for no limit.
    package var deregisterAfter: Duration?
    /// The ID of the local service whose checks replace this one.
    var aliasedService: String?
    /// Whether it is a copy of a node's check, or of an aliased service's.
    var isShared = false
    /// Whether it is a check of the node, which runs once and counts for all services.
    var isOfNode = false
    /// Settings that were adjusted; logged when the check starts.
    package var warnings: [String] = []

    /// The numbers of consecutive results that are needed to change the status. The very first
    /// result always takes effect.
    package struct Thresholds: Hashable, Sendable {
        /// Successes before the check is passing.
        package var successes = 1
        /// Failures before the check is in the warning state.
        package var failuresBeforeWarning = 1
        /// Failures before the check is critical.
        package var failuresBeforeCritical = 1

        /// Creates thresholds with which every result takes effect immediately.
        package init() {}
    }

    /// The default `stableID` of a service's `number`th check.
    static func stableID(service: String, number: Int) -> String {
        "service:\(service)" + (number == 1 ? "" : ":\(number)")
    }

    /// Creates a check with default settings.
    package init(id: String, name: String, probe: Probe) {
        self.id = id
        self.name = name
        self.probe = probe
    }
}
