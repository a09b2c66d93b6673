import MartletConfigDocuments
import Testing

@testable import MartletAgentCore

@Suite("The text of definition files")
struct DefinitionTextTests {
    @Test(arguments: [
        ("a.yaml", "a: \"10\u{a0}EUR\""), ("a.json", "{\"a\": \"10\u{a0}EUR\"}"),
        ("a.hcl", "a = \"10\u{a0}EUR\""), ("a.toml", "a = \"10\u{a0}EUR\""),
        ("a", "{a: 10\u{a0}EUR}"),
    ])
    func everyFormatReadsOnlyUTF8(name: String, text: String) throws {
        for mark in ["", "\u{feff}"] {
            let root = try DocumentNode.definitions(Array((mark + text).utf8), name: name)
            #expect(root.settings().map(\.value) == ["10\u{a0}EUR"])
        }
        let utf8 = Array(text.utf8)
        for bytes: [UInt8] in [utf8.filter { $0 != 0xc2 }, utf8.flatMap { [$0, 0] }] {
            let error = #expect(throws: DefinitionError.self) {
                try DocumentNode.definitions(bytes, name: name)
            }
            #expect(error?.remedy == "save it as UTF-8")
        }
    }

    @Test func theExtensionDecidesTheFormat() {
        #expect(throws: DefinitionError.self) {
            try DocumentNode.definitions(Array("{a: 1}".utf8), name: "a.json")
        }
    }
}
