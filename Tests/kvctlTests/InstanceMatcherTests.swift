import Foundation
import KVClient
import KVDiscovery
import Testing

@testable import kvctl

@Suite("The instance that --service means") struct InstanceMatcherTests {
    /// Pairs of a stored ID and a node.
    private static let fleet = [
        ("main", "a"), ("main@b", "b"), ("main@c", "c"), ("extra", "c"), ("plain", ""),
    ]

    private func matcher(_ target: String, node: String? = nil, host: String) throws
        -> InstanceMatcher
    {
        InstanceMatcher(
            try #require(ServiceTarget(argument: target)), node: node, host: host, try .parse([]))
    }

    private func match(_ matcher: inout InstanceMatcher, _ instances: [(String, String)] = fleet)
        throws -> String
    {
        let options = try ServiceCommand.Options.parse([])
        let pairs = instances.map { id, node in
            var instance = ServiceInstance(service: "web", id: id, host: "192.0.2.1", port: 80)
            instance.node = node
            return Etcd.KeyValue.with {
                $0.key = Data("/services/web/\(id)".utf8)
                $0.value = Data(InstanceRecord.bytes(of: instance))
            }
        }
        var directory = ServiceDirectory(keys: options.keys)
        _ = directory.take(.state(pairs, revision: 1))
        return switch try matcher.match(in: ServiceCatalog(directory, options)) {
        case .found(_, let ids, let warning): ids.joined() + (warning == nil ? "" : ", warns")
        case .missing: "missing"
        case .ambiguous: "ambiguous"
        }
    }

    @Test(
        "the node decides, and only a unique ID does without it",
        arguments: [
            ("web", nil, "a", "main"), ("web", nil, "b", "main@b"), ("WEB", "b", "a", "main@b"),
            ("web/main", nil, "b", "main@b"), ("web/main", "b", "pod", "main@b"),
            ("web/extra", nil, "c", "extra"), ("web/plain", nil, "pod", "plain"),
            ("web/extra", nil, "pod", "extra, warns"), ("web/main@a", nil, "pod", "main, warns"),
            ("web", nil, "c", "ambiguous"), ("web/main", nil, "pod", "ambiguous"),
            ("web", nil, "pod", "missing"), ("web/extra", "a", "a", "missing"),
            ("web/typo", nil, "a", "missing"), ("typo", nil, "a", "missing"),
        ] as [(String, String?, String, String)])
    func table(target: String, node: String?, host: String, expected: String) throws {
        var matcher = try matcher(target, node: node, host: host)
        #expect(try match(&matcher) == expected)
    }

    @Test("another node's instance does not replace one that has been deregistered")
    func deregistered() throws {
        var matcher = try matcher("web/main", host: "b")
        #expect(try match(&matcher) == "main@b")
        #expect(try match(&matcher, [("main", "a")]) == "missing" && matcher.hasMatched)
    }

    @Test("an empty variable is no target", arguments: ["", "web/", "/main"])
    func empty(argument: String) { #expect(ServiceTarget(argument: argument) == nil) }
}
