import KVDiscovery
import MartletTestSupport
import Testing

@testable import MartletAgentCore

@Suite("Fuzzing of the agent's parsers") struct FuzzTests {
    private static let samples = [
        #"{"service":{"name":"web","port":80,"check":{"http":"http://a/","interval":"10s"}}}"#,
        "service:\n  name: web\n  tags: [a, b]\n  checks:\n  - {tcp: 'a:1'}\n",
        "template: {source: a, destination: b, wait: 1s:2s, perms: 0644}",
        "[template]\nsrc = \"a\"\ndest = \"b\"\nkeys = [\"/\"]\n",
        #"{"Op":0,"Addr":"10.0.0.1:80","host":"10.0.0.1","port":80,"tags":["a"],"checks":[{}]}"#,
        "10.0.0.1:80", "\u{0}\u{7}\u{1}\u{0}\u{0}\u{1}\u{0}\u{0}\u{0}\u{0}\u{0}\u{1}\u{3}web\u{0}",
    ]

    /// A sample with a few bytes deleted, duplicated or changed.
    private func mutated(_ random: inout Seeded) -> [UInt8] {
        var bytes = Array(Self.samples.randomElement(using: &random)?.utf8 ?? "".utf8)
        for _ in 0..<Int.random(in: 0...6, using: &random) where !bytes.isEmpty {
            let place = Int.random(in: bytes.indices, using: &random)
            switch Int.random(in: 0..<4, using: &random) {
            case 0: bytes.remove(at: place)
            case 1: bytes.insert(bytes[place], at: place)
            case 2: bytes[place] = UInt8.random(in: 0...255, using: &random)
            default: bytes.removeSubrange(place...)
            }
        }
        return bytes
    }

    @Test("every parser accepts mutated input or reports an error")
    func readers() throws {
        var random = Seeded(seed: 30)
        let place = try #require(InstanceKeys().place(of: "/services/web/a"))
        var understood = 0
        for _ in 0..<5_000 {
            let bytes = mutated(&random)
            let services = ServiceFile(bytes, node: "n").content
            #expect(!services.items.isEmpty || !services.errors.isEmpty)
            for path in ["/a/b.yaml", "/a/b.toml", "/a/b.hcl"] {
                let templates = TemplateFile(bytes, path: path).content
                #expect(
                    !templates.items.isEmpty || !(templates.errors + templates.warnings).isEmpty)
            }
            let ports = ProxyFile.read(bytes)
            #expect(!ports.items.isEmpty || !ports.errors.isEmpty)
            _ = StoredRecord(bytes)
            if let instance = try? InstanceReader.read(place, value: bytes) {
                understood += 1
                let again = try InstanceReader.read(
                    place, value: InstanceRecord.bytes(of: instance))
                #expect(again == instance)
            }
            guard let question = try? DNSRequest(bytes) else { continue }
            let response = DNSZone().resolve(question, InstanceCatalog())
            #expect(response.message(to: question, maxBytes: 512).count <= 512)
        }
        #expect(understood > 300)
    }
}
