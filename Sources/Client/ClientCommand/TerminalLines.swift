import MartletSettings
import MartletTextDecoding

/// Turns the messages of the command-line programs into bytes that are safe for a terminal.
package enum TerminalLines {
    /// The text as one line, without its newline.
    package static func escaped(_ text: String) -> String { TerminalText.escaped(text.rawBytes) }

    /// Each text as exactly one line.
    package static func bytes(_ lines: [String]) -> [UInt8] {
        lines.flatMap { (escaped($0) + "\n").utf8 }
    }

    /// The lines of a text whose newlines are its own layout.
    package static func split(_ text: String) -> [String] {
        text.unicodeScalars.split(separator: "\n", omittingEmptySubsequences: false)
            .map { String($0) }
    }
}
