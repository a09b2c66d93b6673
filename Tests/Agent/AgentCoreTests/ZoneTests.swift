import KVDiscovery
import MartletConfigDocuments
import Testing

@testable import MartletAgentCore

@Suite("Zones in the agent") struct ZoneTests {
    private func instance(_ host: String, _ zone: String, port: Int) -> ServiceInstance {
        var instance = ServiceInstance(service: "web", id: host, host: host, port: port)
        instance.zone = zone
        return instance
    }

    private func machine() throws -> ServiceDefinition.Machine {
        var machine = ServiceDefinition.Machine(node: "n1", address: "10.0.0.9")
        machine.zone = try ZonePreference("a")
        return machine
    }

    /// The last byte of each address, or `PRIORITY:PORT` for SRV.
    private func ask(
        _ instances: [ServiceInstance], _ kind: DNSRequest.Kind,
        name: String = "web.service.consul", prefersZone: Bool = true
    ) throws -> [String] {
        let catalog: InstanceCatalog = InstanceCatalog(
            instances, preferring: prefersZone ? try machine().zone : nil)
        let question: DNSRequest = try DNSRequest(DNSQuery.message(name, kind))
        return DNSZone().resolve(question, catalog).records.compactMap {
            if case .address(let bytes) = $0.content { return bytes.last.map(String.init) }
            guard case .server(let priority, _, let port, _) = $0.content else { return nil }
            return "\(priority):\(port)"
        }
    }

    @Test("DNS prefers local instances only if configured to, and falls back to other zones")
    func dns() throws {
        var instances: [ServiceInstance] = [
            instance("10.0.0.1", "b", port: 1), instance("10.0.0.2", "a", port: 2),
            instance("::3", "", port: 3),
        ]
        instances[0].tags = ["v1"]
        #expect(try ask(instances, .a) == ["2"])
        #expect(try ask(instances, .aaaa) == ["3"])
        #expect(try ask(instances, .a, name: "v1.web.service.consul") == ["1"])
        #expect(try ask(instances, .srv).first == "1:2")
        #expect(try ask(instances, .srv).sorted() == ["1:2", "2:1", "2:3"])
        #expect(try ask(instances, .a, prefersZone: false).sorted() == ["1", "2"])
        #expect(try ask(instances, .srv, prefersZone: false).sorted() == ["1:1", "1:2", "1:3"])
        instances[1].status = .critical
        #expect(try ask(instances, .a) == ["1"])
        #expect(try ask(instances, .srv).sorted() == ["1:1", "1:3"])
    }

    @Test("a service has the node's zone unless it states a valid one")
    func service() throws {
        func read(_ text: String) throws -> ServiceDefinition {
            var object = try FileObject(DocumentNode.definitions(Array(text.utf8)), "a service")
            return try ServiceDefinition(&object, defaultID: "n1")
        }
        let plain: ServiceDefinition = try read("{name: web, port: 80}")
        let remote: ServiceDefinition = try read("{name: web, zone: b}")
        #expect(plain.instance(on: try machine(), []).zone == "a")
        #expect(remote.instance(on: try machine(), []).zone == "b")
        let merged = try remote.overriding([plain], settings: ["name", "zone"])
        #expect(merged.zone == "b" && merged.port == 80)
        let fault = #expect(throws: DefinitionError.self) { try read("{name: web, zone: 'a b'}") }
        #expect(fault?.cause == #""a b" is not a valid zone"#)
    }
}
