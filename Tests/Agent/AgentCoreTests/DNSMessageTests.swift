import KVDiscovery
import Testing

@testable import MartletAgentCore

@Suite("DNS messages on the wire") struct DNSMessageTests {
    private func response(
        _ query: [UInt8], instances: Int = 1, text: String = "", maxBytes: Int = 65_535
    ) throws -> [UInt8] {
        let catalog: InstanceCatalog = InstanceCatalog(
            (0..<instances).map {
                ServiceInstance(service: "web", id: "\($0)", host: "10.0.0.\($0)", port: 80)
            })
        var records: StoredRecords = StoredRecords()
        records.set("/skydns/test/note", Array(#"{"text":"\#(text)"}"#.utf8))
        let question: DNSRequest = try DNSRequest(query)
        return DNSLookup(zone: DNSZone(), catalog: catalog, records: records, isComplete: true)
            .resolve(question).message(to: question, maxBytes: maxBytes)
    }

    /// The TC bit, then the numbers of answer, authority and additional records.
    private func counts(_ message: [UInt8]) -> [Int] {
        [Int(message[2] >> 1 & 1)]
            + [6, 8, 10].map { Int(message[$0]) << 8 | Int(message[$0 + 1]) }
    }

    @Test("owner names are compressed, SRV targets are not")
    func compression() throws {
        let query: [UInt8] = DNSQuery.message("web.service.CONSUL", .srv)
        let message: [UInt8] = try response(query)
        let target: [UInt8] = Array("\u{8}0a000000\u{4}addr\u{6}consul\0".utf8)
        let server: [UInt8] = [0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 0, 0, 28, 0, 1, 0, 1, 0, 80]
        let address: [UInt8] = [0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 10, 0, 0, 0]
        let pointer: [UInt8] = [0xc0, UInt8(query.count + server.count)]
        #expect(message[12..<query.count] == query[12...])
        #expect(Array(message[query.count...]) == server + target + pointer + address)
    }

    @Test("only omitted answer records mark a message as truncated")
    func truncation() throws {
        let query: [UInt8] = DNSQuery.message("web.service.consul", .srv, bytes: 8_192)
        #expect(counts(try response(query, instances: 40, maxBytes: 2_400)) == [0, 40, 0, 41])
        #expect(counts(try response(query, instances: 40, maxBytes: 1_700)) == [0, 40, 0, 4])
        #expect(counts(try response(query, instances: 40, maxBytes: 1_232)) == [1, 29, 0, 1])
    }

    @Test("a long TXT value is split into strings, and one that fits no message is omitted")
    func longText() throws {
        let query: [UInt8] = DNSQuery.message("note.test", .txt)
        let message: [UInt8] = try response(query, text: String(repeating: "x", count: 300))
        let letters: [UInt8] = Array(repeating: UInt8(ascii: "x"), count: 255)
        let data: [UInt8] = [1, 46, 255] + letters + [45] + letters.prefix(45)
        #expect(Array(message.suffix(data.count)) == data)
        let huge: [UInt8] = try response(query, text: String(repeating: "x", count: 70_000))
        #expect(counts(huge) == [1, 0, 0, 0])
    }

    @Test("EDNS: the DO bit is repeated, a newer version gets BADVERS, a second OPT is an error")
    func options() throws {
        var query: [UInt8] = DNSQuery.message("web.service.consul", .a, bytes: 4_096)
        query[query.count - 4] = 0x80
        #expect(try response(query).suffix(6) == [0, 0, 0x80, 0, 0, 0])
        query[query.count - 5] = 1
        let refusal: [UInt8] = try response(query)
        #expect(refusal[3] == 0 && refusal.suffix(6).prefix(2) == [1, 0])
        #expect(counts(refusal) == [0, 0, 0, 1])
        query[11] = 2
        #expect(throws: DNSRequest.ParseError.malformed(id: 7)) {
            try DNSRequest(query + query.suffix(11))
        }
        let other: [UInt8] = [0xc0, 12, 0, 16, 0, 1, 0, 0, 0, 0, 0, 1, 0]
        query.insert(contentsOf: other, at: query.count - 11)
        #expect(try DNSRequest(query).maxResponseBytes == 4_096)
    }

    @Test("a query for another class gets REFUSED, and an error response repeats the opcode")
    func refusals() throws {
        var query: [UInt8] = DNSQuery.message("web.service.consul", .a)
        query[query.count - 1] = 3
        let message: [UInt8] = try response(query)
        #expect(message[2...3] == [0x81, 5] && message[12...] == query[12...])
        #expect(DNSResponse.errorMessage(.notImplemented, id: 7, flags: 0x2f)[2...3] == [0xa9, 4])
    }
}
