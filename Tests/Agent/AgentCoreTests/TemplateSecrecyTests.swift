import Foundation
import KVClient
import Testing

@testable import MartletAgentCore

@Suite("Redaction and key scopes of templates") struct TemplateSecrecyTests {
    private func render(
        _ definition: TemplateDefinition, _ values: KeyValuePairs<String, String>,
        revealsValues: Bool = false
    ) -> (text: String, questions: Set<TemplateDependency>) {
        let pairs = values.map { key, value in
            var pair = Etcd.KeyValue()
            (pair.key, pair.value) = (Data(key.utf8), Data(value.utf8))
            return pair
        }
        var keys = KeyCache()
        _ = keys.apply(.state(pairs, revision: 1), of: [])
        let view = TemplateView(
            definition, keys, nil, HostAddresses(), on: .init(node: "n", address: "127.0.0.1"))
        let text =
            switch LoadedTemplate(definition).render(view, revealsValues: revealsValues) {
            case .complete(let bytes, _): String(decoding: bytes, as: UTF8.self)
            case .waiting(let calls): calls.joined()
            case .failed(let fault): "\(fault)"
            }
        return (text, view.dependencies)
    }

    @Test(
        "error messages contain neither a value nor anything derived from one",
        arguments: [
            "{{$v | parseInt}}", "{{$v | toUpper | parseFloat}}", "{{$v | parseBool}}",
            "{{add 1 $v}}", "{{range $v}}{{end}}", "{{sprig_fail $v}}", "{{mustEnv $v}}",
            "{{executeTemplate $v}}", "{{key $v}}", "{{file $v}}", #"{{service (print $v "!")}}"#,
            #"{{print "*" $v | parseYAML}}"#, #"{{eq (split "," $v) (split "," $v)}}"#,
            #"{{define "t"}}{{parseInt .}}{{end}}{{executeTemplate "t" $v}}"#,
        ])
    func redaction(text: String) {
        let definition = TemplateDefinition(
            .text(#"{{$v := key "pin"}}"# + text), destination: "out")
        let message = render(definition, ["pin": "hush"]).text
        #expect(
            message.contains("<redacted>") && !message.lowercased().contains("hush"), "\(message)")
        #expect(
            render(definition, ["pin": "hush"], revealsValues: true).text.lowercased().contains(
                "hush"))
    }

    @Test("whole values and fields of documents are redacted in command output")
    func commandOutput() {
        var redactor = ValueRedactor()
        for value in ["a-b!c", #"{"pw":"sesame"}"#, "1"] { redactor.add(Array(value.utf8)) }
        #expect(
            redactor.redact("line 1: a-b!c, u:sesame@db") == "line 1: <redacted>, u:<redacted>@db")
    }

    @Test(
        "confd's keys setting limits which keys are visible and watched",
        arguments: [
            (#"["/app"]"#, "[1] false"), (#"["app/", "/app/a"]"#, "[1] false"),
            (#"["/db/pw", "/apple", "/app/*"]"#, "[1 2 3] true"), (#"["/db/p"]"#, "[] false"),
            (#"["/"]"#, "[1 2 3 4] true"), ("[]", "[1 2 3 4] true"),
        ])
    func scope(keys: String, expected: String) throws {
        let resource = """
            [template]
            contents = '{{getvs "/*/*"}} {{exists "/db/pw"}}'
            dest = "out"
            prefix = "/p"
            keys = \(keys)
            """
        let definition = try #require(
            TemplateFile(Array(resource.utf8), path: "a.toml").content.items.first)
        let result = render(
            definition, ["/p/app/a": "1", "/p/apple/a": "2", "/p/db/pw": "3", "/p/db/x": "4"])
        #expect(result.text == expected)
        #expect(result.questions.contains(.prefix(Array("/p/".utf8))) == expected.contains("4"))
    }
}
