import KVDiscovery
import MartletSettings

/// The definition of a TCP proxy from a local port to a service's instances.
package struct ProxyDefinition: Definition {
    /// The service's name.
    package var service: String
    /// Selects only instances with this tag; nil for all.
    package var tag: String?
    /// The listen host.
    package var host = "127.0.0.1"
    /// The listen port.
    package var port: Int
    /// The load-balancing strategy.
    package var strategy = LoadBalancingStrategy.roundRobin
    /// Whether instances in the agent's zone are preferred; nil follows `--prefer-zone`.
    package var prefersZone: Bool?
    /// The limit on concurrent connections. Excess connections are closed immediately.
    package var maxConnections = 10_000
    /// The limit on new connections per second; nil for no limit.
    package var maxNewPerSecond: Int?
    /// The timeout of one connection attempt.
    package var connectTimeout = Duration.seconds(2)
    /// The grace period for connections to a removed instance.
    package var drainTime = Duration.seconds(30)

    package var identity: Int { port }
    package var title: String { "the proxy on port \(port)" }

    /// Creates a definition with default settings.
    package init(service: String, port: Int) {
        self.service = service
        self.port = port
    }

    /// Decodes a definition.
    init(_ object: inout FileObject) throws(DefinitionError) {
        guard let service = try object.string("service", "name") else {
            throw DefinitionError(
                line: object.line, cause: "the proxy has no service", remedy: "add service")
        }
        guard let text = try object.string("listen", "port"),
            let address = try? ServerAddress(text.contains(":") ? text : "127.0.0.1:\(text)"),
            let port = address.port
        else {
            throw DefinitionError(
                line: object.line, cause: "listen is missing or is not an address",
                remedy: "write it as 127.0.0.1:PORT")
        }
        self.init(service: service, port: port)
        host = address.host
        tag = try object.string("tag")
        if let name = try object.string("strategy") {
            guard let strategy = LoadBalancingStrategy(rawValue: name) else {
                let names = LoadBalancingStrategy.allCases.map(\.rawValue).joined(separator: ", ")
                throw DefinitionError(
                    line: object.line, cause: "unknown strategy \(name)", remedy: "use \(names)"
                )
            }
            self.strategy = strategy
        }
        prefersZone = try object.bool("prefer_zone")
        maxConnections = try object.integer("max_connections", 1...1_000_000) ?? maxConnections
        maxNewPerSecond = try object.integer("max_new_per_second", 1...1_000_000)
        if let timeout = try object.duration("connect_timeout"), timeout > .zero {
            connectTimeout = timeout
        }
        drainTime = try object.duration("drain") ?? drainTime
        try object.finish()
    }
}
