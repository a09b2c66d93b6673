/// A lexical token of a template.
struct Token {
    enum Kind: Equatable {
        /// Literal text outside the delimiters.
        case text
        case leftDelimiter, rightDelimiter
        /// Whitespace within an action, which separates arguments.
        case space
        case assign, declare, pipe, leftParenthesis, rightParenthesis
        case quotedText, rawText, character, number, complexNumber, bool
        case dot, field, variable, identifier
        case keyword(Keyword)
        /// Any other character.
        case other
        case end
        /// A lexing error, with its message.
        case fault(String)
    }

    enum Keyword: String {
        case block, `break`, `continue`, define, `else`, end, `if`, range
        case null = "nil"
        case template, with
    }

    var kind: Kind
    /// The token's byte range in the source.
    var range: Range<Int>
    /// The 1-based line.
    var line: Int
}

/// A template's source, which tokens, nodes and messages refer to.
final class SourceText: Sendable {
    /// The template's name in error messages.
    let name: String
    let bytes: [UInt8]
    let delimiters: Delimiters
    /// The offset of each line, for a binary search by offset.
    private let lineStarts: [Int]

    init(name: String, bytes: [UInt8], delimiters: Delimiters) {
        self.name = name
        self.bytes = bytes
        self.delimiters = delimiters
        lineStarts = [0] + bytes.indices.filter { bytes[$0] == 0x0a }.map { $0 + 1 }
    }

    func text(_ token: Token) -> String { String(decoding: bytes[token.range], as: UTF8.self) }

    /// Describes a token for an error message.
    func name(_ token: Token) -> String {
        switch token.kind {
        case .end: return "EOF"
        case .fault(let reason): return reason
        case .keyword(let keyword): return "<\(keyword.rawValue)>"
        case .dot: return "<.>"
        default:
            let characters = text(token).unicodeScalars
            guard token.range.count > 10 else { return Quoting.quote(text(token)) }
            return Quoting.quote(String(String.UnicodeScalarView(characters.prefix(10)))) + "..."
        }
    }

    /// The 1-based line and 0-based byte column of an offset.
    func position(of offset: Int) -> (line: Int, column: Int) {
        var lines = 0..<lineStarts.count
        while lines.count > 1 {
            let middle = lines.lowerBound + lines.count / 2
            lines =
                lineStarts[middle] <= offset ? middle..<lines.upperBound : lines.lowerBound..<middle
        }
        return (lines.lowerBound + 1, offset - lineStarts[lines.lowerBound])
    }
}

/// The strings that enclose an action.
public struct Delimiters: Sendable, Equatable {
    /// The opening delimiter.
    public let left: String
    /// The closing delimiter.
    public let right: String

    /// Creates custom delimiters. An empty string selects the default, `{{` or `}}`.
    public init(left: String = "", right: String = "") {
        self.left = left.isEmpty ? "{{" : left
        self.right = right.isEmpty ? "}}" : right
    }
}
