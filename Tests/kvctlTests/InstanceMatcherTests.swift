import Foundation
import KVClient
import KVDiscovery
import Testing

@testable import kvctl

@Suite("The instance that --service means") struct InstanceMatcherTests {
    /// A stored ID, its node, and the address of both.
    private static let fleet = [
        ("main", "a", "192.0.2.1"), ("main@b", "b", "192.0.2.2"), ("main@c", "c", "192.0.2.3"),
        ("extra", "c", "192.0.2.3"), ("d", "d", "192.0.2.4"), ("main@twin", "twin", "192.0.2.2"),
        ("plain", "", "192.0.2.5"),
    ]

    @Test(
        "only this machine's instance matches, or one whose ID names its node",
        arguments: [
            ("web", nil, "a", "main"), ("web", nil, "b", "main@b"), ("WEB", "b", "a", "main@b"),
            ("web/main", nil, "b", "main@b"), ("web/main", "b", "pod", "main@b"),
            ("web/extra", nil, "c", "extra"), ("web/plain", nil, "pod", "plain"),
            ("web", nil, "192.0.2.1", "main"), ("web/main", nil, "192.0.2.3", "main@c"),
            ("web/main@a", nil, "pod", "main"), ("web/d", nil, "pod", "d"),
            ("web", nil, "c", "ambiguous"), ("web/main", nil, "192.0.2.2", "ambiguous"),
            ("web", nil, "pod", "missing"), ("web/main", nil, "pod", "missing"),
            ("web/extra", nil, "a", "missing"), ("web", "e", "192.0.2.1", "missing"),
            ("web/typo", nil, "a", "missing"), ("typo", nil, "a", "missing"),
        ] as [(String, String?, String, String)])
    func table(target: String, node: String?, machine: String, expected: String) throws {
        let options = try ServiceCommand.Options.parse([])
        let pairs = Self.fleet.map { id, node, address in
            var instance = ServiceInstance(service: "web", id: id, host: address, port: 80)
            instance.node = node
            instance.nodeAddress = node.isEmpty ? "" : address
            return Etcd.KeyValue.with {
                $0.key = Data("/services/web/\(id)".utf8)
                $0.value = Data(InstanceRecord.bytes(of: instance))
            }
        }
        var directory = ServiceDirectory(keys: options.keys)
        _ = directory.take(.state(pairs, revision: 1))
        // The machine is given by its host name or by its address.
        let matcher = InstanceMatcher(
            target: try #require(ServiceTarget(argument: target)), node: node, host: machine,
            addresses: [machine], options: options)
        let result =
            switch try matcher.match(in: ServiceCatalog(directory, options)) {
            case .found(_, let ids): ids.joined()
            case .missing: "missing"
            case .ambiguous: "ambiguous"
            }
        #expect(result == expected)
    }

    @Test("an empty variable is no target", arguments: ["", "web/", "/main"])
    func empty(argument: String) { #expect(ServiceTarget(argument: argument) == nil) }
}
