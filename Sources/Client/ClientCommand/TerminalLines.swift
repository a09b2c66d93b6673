import MartletSettings
import MartletTextDecoding

/// Turns the messages of the command-line programs into bytes that are safe for a terminal.
package enum TerminalLines {
    /// The text as one line, without its newline.
    package static func escaped(_ text: String) -> String {
        text.withRawBytes(TerminalText.escaped(buffer:))
    }

    /// Appends what `escaped` returns.
    package static func append(_ text: String, to out: inout [UInt8]) {
        text.withRawBytes { TerminalText.append($0, to: &out) }
    }

    /// Each text as exactly one line.
    package static func bytes(_ lines: [String]) -> [UInt8] {
        lines.reduce(into: []) { bytes, line in
            append(line, to: &bytes)
            bytes.append(UInt8(ascii: "\n"))
        }
    }

    /// The lines of a text whose newlines are its own layout.
    package static func split(_ text: String) -> [String] {
        guard text.withRawBytes({ $0.contains(UInt8(ascii: "\n")) }) else { return [text] }
        return text.unicodeScalars.split(separator: "\n", omittingEmptySubsequences: false)
            .map { String($0) }
    }
}
