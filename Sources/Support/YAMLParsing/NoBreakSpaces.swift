/// Finds no-break spaces that stand where YAML needs white space. Text copied from web pages has
/// them, and YAML makes them part of a name or a value, which silently changes the structure.
package enum NoBreakSpaces {
    package static let cause: String = "a no-break space (U+00A0) is used as white space"
    package static let remedy: String = "type a space, or put quotes around a value that needs it"

    /// The line of the first unquoted scalar with such a space.
    package static func line(in node: YAMLNode) -> Int? {
        switch node.content {
        case .scalar(let text, let isPlain, _):
            let isMisplaced: Bool =
                text.unicodeScalars.last == "\u{a0}" || hasOneAsSeparator(Array(text.utf8)[...])
            return isPlain && isMisplaced ? node.line : nil
        case .sequence(let elements):
            for element in elements { if let line = line(in: element) { return line } }
        case .mapping(let entries):
            for entry in entries {
                if let line = line(in: entry.key) ?? line(in: entry.value) { return line }
            }
        }
        return nil
    }

    /// The line of such a space that explains a syntax error. The parser may notice only on the
    /// next line.
    package static func line(causing error: YAMLError, in text: [UInt8]) -> Int? {
        guard case .syntax = error.kind else { return nil }
        let lines = text.split(
            separator: 0x0a, maxSplits: error.line, omittingEmptySubsequences: false)
        return lines.prefix(error.line).suffix(2)
            .firstIndex { hasOneAsSeparator($0.drop { $0 == 0x20 }) }.map { $0 + 1 }
    }

    private static func hasOneAsSeparator(_ text: ArraySlice<UInt8>) -> Bool {
        text.starts(with: "\u{a0}".utf8) || text.starts(with: "-\u{a0}".utf8)
            || text.contains("\u{a0}#".utf8)
            // French has such a space on both sides of a colon.
            || text.replacing("\u{a0}:".utf8, with: []).contains(":\u{a0}".utf8)
    }
}
