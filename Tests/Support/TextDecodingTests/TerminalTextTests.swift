import MartletTextDecoding
import Testing

@Suite("Escaping for terminals")
struct TerminalTextTests {
    @Test(
        "control characters are escaped, and escaping is idempotent",
        arguments: [
            ("größe \\ 日本", "größe \\ 日本"), ("a\r\n\tb", #"a\r\n\tb"#),
            ("\u{1b}[2J\0\u{7f}", #"\x1b[2J\x00\x7f"#),
            ("\u{9b}\u{202e}", #"\xc2\x9b\xe2\x80\xae"#),
        ])
    func escaping(text: String, expected: String) {
        #expect(TerminalText.escaped(text.utf8) == expected)
        #expect(TerminalText.escaped(expected.utf8) == expected)
    }

    @Test("invalid UTF-8 is shown byte by byte")
    func invalid() {
        #expect(TerminalText.escaped([0x61, 0x9b, 0xe2, 0x80]) == #"a\x9b\xe2\x80"#)
    }
}
