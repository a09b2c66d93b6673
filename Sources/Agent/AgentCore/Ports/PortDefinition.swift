import KVDiscovery
import Settings

/// A port on this machine that leads to a service, wherever its instances are.
package struct PortDefinition: Described {
    /// The service's name.
    package var service: String
    /// Only instances with this tag; nil for all.
    package var tag: String?
    /// Where it listens.
    package var host = "127.0.0.1"
    /// The port.
    package var port: Int
    /// How an instance is chosen.
    package var strategy = PickStrategy.roundRobin
    /// Whether instances in the agent's zone are preferred; nil follows `--prefer-zone`.
    package var prefersZone: Bool?
    /// Connections at a time; more are turned away at once.
    package var maxConnections = 10_000
    /// New connections a second; nil for any number.
    package var maxNewPerSecond: Int?
    /// How long a try to connect may take.
    package var connectTimeout = Duration.seconds(2)
    /// How long connections to an instance that left may go on.
    package var drainTime = Duration.seconds(30)

    package var identity: Int { port }
    package var title: String { "port \(port)" }

    /// A port with usual settings.
    package init(service: String, port: Int) {
        self.service = service
        self.port = port
    }

    /// Reads a port.
    init(_ object: inout FileObject) throws(FileFault) {
        guard let service = try object.text("service", "name") else {
            throw FileFault(
                line: object.line, cause: "the port has no service", remedy: "add service")
        }
        guard let text = try object.text("listen", "port"),
            let address = try? ServerAddress(text.contains(":") ? text : "127.0.0.1:\(text)"),
            let port = address.port
        else {
            throw FileFault(
                line: object.line, cause: "listen is missing or no address",
                remedy: "write it as 127.0.0.1:PORT")
        }
        self.init(service: service, port: port)
        host = address.host
        tag = try object.text("tag")
        if let name = try object.text("strategy") {
            guard let strategy = PickStrategy(rawValue: name) else {
                let names = PickStrategy.allCases.map(\.rawValue).joined(separator: ", ")
                throw FileFault(
                    line: object.line, cause: "there is no strategy \(name)", remedy: "use \(names)"
                )
            }
            self.strategy = strategy
        }
        prefersZone = try object.truth("prefer_zone")
        maxConnections = try object.number("max_connections", 1...1_000_000) ?? maxConnections
        maxNewPerSecond = try object.number("max_new_per_second", 1...1_000_000)
        if let timeout = try object.duration("connect_timeout"), timeout > .zero {
            connectTimeout = timeout
        }
        drainTime = try object.duration("drain") ?? drainTime
        try object.finish()
    }
}
