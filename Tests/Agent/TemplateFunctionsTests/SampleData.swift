import Foundation

@testable import MartletTemplateFunctions

/// An in-memory data source for templates.
struct SampleData: TemplateData {
    var pairs: [StoredPair] = []
    var instances: [ServiceInstance] = []
    var allNodes: [ServiceNode] = []
    var files: [String: [UInt8]] = [:]
    var variables: [String: String] = [:]
    var ownNode = "n1"
    var datacenter = "dc1"
    var now = ZonedTime(seconds: 1_136_214_245, nanoseconds: 123_400_000)

    func pair(under key: [UInt8]) -> LookupResult<StoredPair?> {
        .known(pairs.first { $0.key == key })
    }

    func pairs(startingWith prefix: [UInt8]) -> LookupResult<[StoredPair]> {
        .known(pairs.filter { $0.key.starts(with: prefix) })
    }

    func services() -> LookupResult<[ServiceSummary]> {
        let services = Dictionary(grouping: instances, by: \.service)
        return .known(
            services.map { ServiceSummary(name: $0, tags: Set($1.flatMap(\.tags)).sorted()) })
    }

    func instances(of service: String) -> LookupResult<[ServiceInstance]> {
        .known(instances.filter { $0.service == service })
    }

    func node(_ name: String) -> LookupResult<(node: ServiceNode?, services: Set<String>)> {
        let services: [String] = instances.filter { $0.node.name == name }.map(\.service)
        return .known((allNodes.first { $0.name == name }, Set(services)))
    }

    func nodes() -> LookupResult<[ServiceNode]> { .known(allNodes) }
    func file(_ path: String) -> LookupResult<[UInt8]?> { .known(files[path]) }

    func exists(_ path: String) -> LookupResult<Bool> {
        .known(files.keys.contains { $0 == path || $0.hasPrefix(path + "/") })
    }

    func environment(_ name: String) -> [UInt8]? { variables[name].map { Array($0.utf8) } }

    func interfaces() -> LookupResult<[InterfaceAddress]> {
        .known([
            InterfaceAddress(
                interface: "lo", address: "127.0.0.1", prefixLength: 8, flags: ["up", "loopback"]),
            InterfaceAddress(
                interface: "lo", address: "::1", prefixLength: 128, flags: ["up", "loopback"]),
            InterfaceAddress(interface: "eth1", address: "192.168.7.5", prefixLength: 24),
            InterfaceAddress(
                interface: "eth0", address: "10.1.2.3", prefixLength: 16, hasDefaultRoute: true),
            InterfaceAddress(
                interface: "eth0", address: "93.184.216.34", prefixLength: 24, hasDefaultRoute: true
            ),
        ])
    }

    func addresses(of host: String) -> LookupResult<[String]> {
        .known(host == "two.example.com" ? ["192.0.2.2", "192.0.2.1", "2001:db8::1"] : [])
    }

    func servers(of name: String) -> LookupResult<[SRVRecord]> {
        .known(
            name == "_http._tcp.example.com"
                ? [
                    SRVRecord(target: "b.example.com.", port: 80, priority: 1, weight: 2),
                    SRVRecord(target: "a.example.com.", port: 80, priority: 1, weight: 2),
                ] : [])
    }
}
