import MartletServiceProcess
import Testing

@Suite("Escaping of log text")
struct LogTextTests {
    @Test(
        "escaped text cannot start a new line, control a terminal or reorder text",
        arguments: [
            ("a\r\nb\tc", #"a\r\nb\tc"#), ("\u{1b}[2J\u{0}", #"\u001b[2J\u0000"#),
            ("\u{9b}2J\u{85}", #"\u009b2J\u0085"#), ("a\u{2028}\u{202e}b", #"a\u2028\u202eb"#),
            ("größe \"é\" 鳥", "größe \"é\" 鳥"),
        ])
    func escaped(text: String, expected: String) {
        #expect(LogText.escaped(text) == expected)
    }
}
