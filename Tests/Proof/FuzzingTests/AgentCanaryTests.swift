import MartletConfigDocuments
import MartletFuzzing
import Testing

@testable import MartletAgentCore

@Suite("The fuzz checks of the agent's parsers detect each violation")
struct AgentCanaryTests {
    @Test func definitions() {
        #expect(breaks("an error names a line of the input") { try checkLine(3, in: [0x0a]) })
        #expect(breaks("a comment changes nothing") { try DefinitionTarget.compare(["a"], nil) })
        let deep = (0...300).reduce(DocumentNode(content: .null, line: 1)) { node, _ in
            DocumentNode(content: .list([node]), line: 1)
        }
        #expect(breaks("nesting is bounded") { _ = try DefinitionTarget.outline(deep) })
    }

    @Test func checks() throws {
        #expect(
            breaks("the address is valid") { try CheckTarget.check(.udp(host: "a", port: 65_536)) })
        #expect(
            breaks("an accepted request can be sent") {
                try CheckTarget.check(.http(.init(url: "http://a:65536"), .init()))
            })
        #expect(
            breaks("a definition adds no lines or words to a request") {
                try CheckTarget.check(words: ["GET"], values: ["a\r\n"])
            })
        for (source, property) in [
            ("{}", "a saved record is valid"), (#"{"Name":"b"}"#, "a restart changes nothing"),
        ] {
            let service = Registrations.Service(
                definition: ServiceDefinition(name: "a", id: "n"), source: Array(source.utf8))
            var registrations = Registrations()
            try registrations.register(service, checks: [], replacesChecks: true)
            #expect(breaks(property) { try CheckTarget.checkRestart(registrations) })
        }
    }

    @Test func templates() {
        #expect(breaks("output is bounded") { try TemplateTarget.check(outputBytes: 10_001) })
    }

    @Test func queries() throws {
        let query = DNSQuestionTarget().seeds()[0]
        let question = try DNSRequest(query)
        let long = query + [UInt8](repeating: 0, count: 512)
        #expect(
            breaks("the response fits") { try DNSQuestionTarget.check(long, to: query, question) })
        #expect(
            breaks("the response repeats the ID and the name") {
                try DNSQuestionTarget.check(query.reversed(), to: query, question)
            })
    }
}
