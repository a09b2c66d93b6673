import Testing

import MartletConfigDocuments

@Suite("The TOML parser") struct TOMLReaderTests {
    private func brief(_ node: DocumentNode) -> String {
        switch node.content {
        case .null: "null"
        case .text(let text): "\"\(text)\""
        case .list(let elements): "[\(elements.map(brief).joined(separator: ","))]"
        case .map(let members):
            "{\(members.map { "\($0.name):\(brief($0.value))" }.joined(separator: ","))}"
        }
    }

    @Test(
        "tables, strings, numbers and arrays are parsed",
        arguments: [
            ("", "{}"), ("# nothing\n\n", "{}"), ("a = 1", #"{a:"1"}"#),
            ("[t]\na = \"x\\ty\"  # note\nb='c:\\d'\r\n", #"{t:{a:"x\#ty",b:"c:\d"}}"#),
            ("a = [ \"x\", # one\n 'y',\n]", #"{a:["x","y"]}"#),
            ("a.b = true\n[c.\"d e\"]\n", #"{a:{b:"true"},c:{d e:{}}}"#),
            ("a = \"\"\"\nx\n  y\\\n   z\"\"\"", "{a:\"x\n  yz\"}"),
            ("\u{feff}a = 1", #"{a:"1"}"#), ("a = 1_000\nb = -2.5", #"{a:"1000",b:"-2.5"}"#),
            ("[a.b]\nx = 1\n[a]\ny.z = 2\ny.w = 3", #"{a:{b:{x:"1"},y:{z:"2",w:"3"}}}"#),
            ("[[s]]\nn = 1\n[s.t]\nu = 2\n[[s]]\nn = 3", #"{s:[{n:"1",t:{u:"2"}},{n:"3"}]}"#),
            ("a = {x = 1, y.z = [{}]}", #"{a:{x:"1",y:{z:[{}]}}}"#),
            (
                "a = 1979-05-27 07:32:00Z # c\nb = 07:32:00",
                #"{a:"1979-05-27 07:32:00Z",b:"07:32:00"}"#
            ),
            ("a = [0o7_55, 0xff, 0b1, -inf]", #"{a:["0o755","0xff","0b1","-inf"]}"#),
            ("a = '''x''''", #"{a:"x'"}"#),
            ("a = \"\\u00e9\"", #"{a:"é"}"#),
        ])
    func values(toml: String, expected: String) throws {
        #expect(try brief(DocumentReader.toml(Array(toml.utf8))) == expected)
    }

    @Test(
        "a syntax error reports its line and cause",
        arguments: [
            ("a = 1\nb = x y", 2, "put strings in quotes"), ("a = 1\n\"b", 2, "not closed"),
            ("[t\na = 1", 1, "]"), ("a = 1\nb", 2, "="), ("a = [1, 2", 1, "comma"),
            ("a = \"\\q\"", 1, "unknown escape sequence \\q"),
            ("a = 1\na = 2", 2, "already defined"), ("[t]\n[t]", 2, "already defined"),
            ("a = 1\n[a.b]", 2, "already defined"), ("[t]\n[[t]]", 2, "already defined"),
            ("a = " + String(repeating: "{a = [", count: 100_000), 1, "nested too deeply"),
            ("a = 1 b = 2", 1, "end of the line"), ("= 1", 1, "name"),
            (String(repeating: "a.", count: 100_000) + "a = 1", 1, "dotted parts"),
        ])
    func faults(toml: String, line: Int, part: String) {
        let fault = #expect(throws: DocumentError.self) {
            try DocumentReader.toml(Array(toml.utf8))
        }
        #expect(
            fault?.line == line && fault.map { "\($0)".contains(part) } == true,
            "\(toml): \(String(describing: fault))")
    }
}
