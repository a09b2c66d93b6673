import KVDiscovery
import Testing

@testable import MartletAgentCore

@Suite("DNS queries and responses") struct DNSTests {
    private func catalog(count: Int = 2) -> InstanceCatalog {
        let instances = (0..<count).map { number in
            var instance = ServiceInstance(
                service: "web", id: "\(number)", host: "10.0.\(number / 256).\(number % 256)",
                port: 80)
            instance.node = "n\(number)"
            instance.tags = number == 0 ? ["v1", "Blue"] : []
            return instance
        }
        var sick = ServiceInstance(service: "web", id: "sick", host: "10.9.9.9", port: 80)
        sick.status = .critical
        var dotted = ServiceInstance(service: "a.b", id: "1", host: "::1", port: 81)
        dotted.weight = 3
        return InstanceCatalog(instances + [sick, dotted])
    }

    private func ask(
        _ name: String, _ kind: DNSRequest.Kind, count: Int = 2
    ) throws -> DNSResponse {
        DNSZone().resolve(try DNSRequest(DNSQuery.message(name, kind)), catalog(count: count))
    }

    private func addresses(_ response: DNSResponse) -> [[UInt8]] {
        response.records.compactMap {
            guard case .address(let bytes) = $0.content else { return nil }
            return bytes
        }.sorted { $0.lexicographicallyPrecedes($1) }
    }

    @Test("a service name resolves to the addresses of its non-critical instances")
    func service() throws {
        #expect(addresses(try ask("WEB.Service.Consul", .a)) == [[10, 0, 0, 0], [10, 0, 0, 1]])
        #expect(addresses(try ask("web.service.dc1.consul", .a)).count == 2)
        #expect(addresses(try ask("v1.web.service.consul", .a)) == [[10, 0, 0, 0]])
        #expect(addresses(try ask("blue.web.service.consul", .a)).count == 1)
        #expect(addresses(try ask("n1.node.consul", .a)) == [[10, 0, 0, 1]])
        #expect(addresses(try ask("0a000102.addr.consul", .a)) == [[10, 0, 1, 2]])
    }

    @Test("an unknown name gets NXDOMAIN, and a missing record type gets NOERROR")
    func nothing() throws {
        #expect(try ask("db.service.consul", .a).code == .noSuchName)
        #expect(try ask("v9.web.service.consul", .a).code == .noSuchName)
        let other = try ask("web.service.consul", .aaaa)
        #expect(other.code == .ok && other.records.isEmpty && !other.authority.isEmpty)
        #expect(try ask("example.com", .a).code == .refused)
    }

    @Test("SRV records have ports, weights and addresses, also for a service name with dots")
    func servers() throws {
        let response = try ask("_a.b._tcp.service.consul", .srv)
        let target = ["00000000000000000000000000000001", "addr", "consul"]
        #expect(
            response.records.map(\.content)
                == [.server(priority: 1, weight: 3, port: 81, target: target)])
        #expect(response.additionalRecords.map(\.labels) == [target])
        #expect(try ask("_web._v1.consul", .srv).records.count == 1)
    }

    @Test("records that SkyDNS and external-dns write are found under their names")
    func storedRecords() throws {
        var records = StoredRecords()
        for (key, value) in [
            ("com/example/web/a", #"{"host":"10.0.0.1","port":80,"ttl":30}"#),
            ("com/example/web/b", #"{"host":"10.0.0.2","port":81,"targetstrip":1}"#),
            ("com/example/web/c", "{"), ("com/example/www", #"{"host":"web.example.com"}"#),
            ("com/example/note", #"{"text":"hello"}"#),
        ] {
            records.set("/skydns/\(key)", Array(value.utf8))
        }
        func ask(_ name: String, _ kind: DNSRequest.Kind) throws -> DNSResponse? {
            records.resolve(try DNSRequest(DNSQuery.message(name, kind)))
        }
        let all = try #require(try ask("web.example.com", .a))
        #expect(addresses(all) == [[10, 0, 0, 1], [10, 0, 0, 2]])
        #expect(Set(all.records.map(\.seconds)) == [30])
        let servers = try #require(try ask("web.example.com", .srv)).additionalRecords.compactMap(
            \.labels)
        #expect(Set(servers) == [["a", "web", "example", "com"], ["web", "example", "com"]])
        #expect(
            try ask("www.example.com", .a)?.records.map(\.content)
                == [.alias(["web", "example", "com"])])
        #expect(
            try ask("note.example.com", .txt)?.records.map(\.content) == [.text(["hello"])])
        #expect(try ask("*.example.com", .a)?.records.count == 2)
        #expect(try ask("db.example.com", .a) == nil)
        records.set("/skydns/com/example/www", nil)
        #expect(try ask("www.example.com", .a) == nil)
    }

    @Test("an oversized response is marked truncated and has the records that fit")
    func truncation() throws {
        func reply(_ bytes: UInt16?, _ limit: Int) throws -> [UInt8] {
            let question = try DNSRequest(DNSQuery.message("web.service.consul", .a, bytes: bytes))
            let response = DNSZone().resolve(question, catalog(count: 500))
            return response.message(to: question, maxBytes: min(limit, question.maxResponseBytes))
        }
        let short = try reply(nil, 1_232)
        #expect(short.count <= 512 && short[2] & 2 != 0 && short[7] > 20)
        let longer = try reply(1_232, 1_232)
        #expect((1_000...1_232).contains(longer.count) && longer[2] & 2 != 0 && longer[11] == 1)
        let question = try DNSRequest(DNSQuery.message("web.service.consul", .a))
        let whole = DNSZone().resolve(question, catalog(count: 500)).message(
            to: question, maxBytes: 65_535)
        #expect(whole[2] & 2 == 0 && Int(whole[6]) << 8 | Int(whole[7]) == 500)
    }

    @Test("a message that is not a valid query is rejected with the matching error")
    func faults() {
        #expect(throws: DNSRequest.ParseError.noQuestion) { try DNSRequest([1, 2, 3]) }
        var response = DNSQuery.message("a", .a)
        response[2] |= 0x80
        #expect(throws: DNSRequest.ParseError.noQuestion) { try DNSRequest(response) }
        var update = DNSQuery.message("a", .a)
        update[2] |= 0x28
        #expect(throws: DNSRequest.ParseError.notImplemented(id: 7)) { try DNSRequest(update) }
        let whole = DNSQuery.message("web.service.consul", .a)
        for length in 12..<whole.count {
            #expect(throws: DNSRequest.ParseError.malformed(id: 7)) {
                try DNSRequest(Array(whole[..<length]))
            }
        }
        let endless = Array(whole[..<12]) + Array(repeating: [1, 97], count: 200).joined()
        #expect(throws: DNSRequest.ParseError.malformed(id: 7)) { try DNSRequest(endless) }
    }
}
