/// A position in a value or a rule, for error messages.
public struct TextPosition: Sendable, Hashable, CustomStringConvertible {
    /// The line number, starting at 1.
    public let line: Int
    /// The column in characters, starting at 1.
    public let column: Int
    /// The JSON path of the position, such as `ports[0].name`. It is empty for the whole value, and
    /// for text that is not JSON.
    public let path: String

    /// Creates the position of a byte offset in a text.
    init(_ offset: Int, in text: some Collection<UInt8>, path: String = "") {
        let before = text.prefix(offset)
        var line = 1
        var column = 1
        for byte in before {
            if byte == 0x0a {
                line += 1
                column = 1
            } else if byte & 0xc0 != 0x80 {
                column += 1
            }
        }
        self.init(line: line, column: column, path: path)
    }

    init(line: Int, column: Int, path: String = "") {
        self.line = line
        self.column = column
        self.path = path
    }

    /// `ports[0].name (line 3, column 9)`, or line and column alone.
    public var description: String {
        path.isEmpty
            ? "line \(line), column \(column)" : "\(path) (line \(line), column \(column))"
    }
}
