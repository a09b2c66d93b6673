import Testing

@testable import AgentCore

@Suite("The TOML parser") struct TOMLReaderTests {
    @Test(
        "tables, strings, numbers and arrays are parsed",
        arguments: [
            ("", "{}"), ("# nothing\n\n", "{}"), ("a = 1", #"{a:"1"}"#),
            ("[t]\na = \"x\\ty\"  # note\nb='c:\\d'\r\n", #"{t:{a:"x\#ty",b:"c:\d"}}"#),
            ("a = [ \"x\", # one\n 'y',\n]", #"{a:["x","y"]}"#),
            ("a.b = true\n[c.\"d e\"]\n", #"{a:{b:"true"},c:{d e:{}}}"#),
            ("a = \"\"\"\nx\n  y\\\n   z\"\"\"", "{a:\"x\n  yz\"}"),
            ("\u{feff}a = 1", #"{a:"1"}"#), ("a = 1_000\nb = -2.5", #"{a:"1000",b:"-2.5"}"#),
            ("a = \"\\u00e9\"", #"{a:"é"}"#),
        ])
    func values(toml: String, expected: String) throws {
        #expect(try TOMLReader.read(Array(toml.utf8)).brief == expected)
    }

    @Test(
        "a syntax error reports its line and cause",
        arguments: [
            ("a = 1\nb = x y", 2, "put strings in quotes"), ("a = 1\n\"b", 2, "not closed"),
            ("[t\na = 1", 1, "]"), ("a = 1\nb", 2, "="), ("a = [1, 2", 1, "comma"),
            ("a = \"\\q\"", 1, "unknown escape sequence \\q"),
            ("a = 1 b = 2", 1, "end of the line"), ("= 1", 1, "name"),
            (String(repeating: "a.", count: 100_000) + "a = 1", 1, "dotted parts"),
        ])
    func faults(toml: String, line: Int, part: String) {
        let fault = #expect(throws: DefinitionError.self) { try TOMLReader.read(Array(toml.utf8)) }
        #expect(
            fault?.line == line && fault.map { "\($0)".contains(part) } == true,
            "\(toml): \(String(describing: fault))")
    }
}
