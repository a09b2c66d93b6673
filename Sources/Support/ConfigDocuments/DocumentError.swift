import MartletYAMLParsing

/// Why a document cannot be read. It never quotes a value, which may be a secret.
package struct DocumentError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The 1-based line.
    package let line: Int
    /// The cause and the remedy.
    package let reason: String
    /// Whether naming the file's encoding may help.
    package internal(set) var isAboutEncoding: Bool = false

    package init(line: Int, _ reason: String) {
        self.line = line
        self.reason = reason
    }

    init(_ error: YAMLError) {
        let reason: String =
            switch error.kind {
            case .syntax(let problem, isTabIndented: true):
                "\(problem); the line is indented with a tab, and YAML allows only spaces"
            case .undefinedAlias: "\(error.summary); define it, or quote the value"
            case .duplicateKey: "\(error.summary); remove one of them"
            case .tooManyNodes:
                "\(error.summary); use fewer aliases, or split it over several keys"
            case .encoding, .syntax, .aliasNotAllowed, .tooDeep, .excessiveAliasing,
                .secondDocument:
                error.summary
            }
        self.init(line: error.line, reason)
    }

    package static func noBreakSpace(line: Int) -> DocumentError {
        DocumentError(line: line, "\(NoBreakSpaces.cause); \(NoBreakSpaces.remedy)")
    }

    /// Points out a no-break space in the faulty line, because nobody can see it there.
    package func notingNoBreakSpace(in text: [UInt8]) -> DocumentError {
        let lines = text.split(separator: 0x0a, maxSplits: line, omittingEmptySubsequences: false)
        guard lines.prefix(line).last?.contains("\u{a0}".utf8) == true else { return self }
        return DocumentError(line: line, "\(reason); the line has a no-break space (U+00A0)")
    }

    package var description: String { "line \(line): \(reason)" }
}
