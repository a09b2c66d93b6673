/// Parses the TOML subset of confd's template resources: tables with strings, numbers, booleans and
/// arrays.
///
/// Dates and inline tables are not supported, because no setting uses them.
struct TOMLReader: TextScanner {
    let text: [Character]
    var position = 0
    var line = 1

    private init(_ text: [Character]) { self.text = text }

    /// Parses a whole file.
    static func read(_ bytes: [UInt8]) throws(DefinitionError) -> FileNode {
        var reader = TOMLReader(try characters(of: bytes))
        return try reader.readFile()
    }

    // MARK: - Tables

    private mutating func readFile() throws(DefinitionError) -> FileNode {
        var tables: [(name: [String], line: Int, members: [FileNode.Member])] = [([], 1, [])]
        while skipSpaceAndLines() {
            if take("[") {
                let isElement = take("[")
                let name = try readName()
                guard take("]"), !isElement || take("]") else {
                    throw fault("expected ] after the table name")
                }
                tables.append((name, line, []))
            } else {
                let name = try readName()
                guard take("=") else {
                    throw fault("expected = after \(name.joined(separator: "."))")
                }
                let node = try readValue(depth: 0)
                tables[tables.count - 1].members.append(Self.nested(name, node))
            }
            skipSpace()
            guard next == nil || next?.isNewline == true || next == "#" else {
                throw fault("expected the end of the line")
            }
        }
        let members =
            tables[0].members
            + tables.dropFirst().map { table in
                Self.nested(table.name, FileNode(line: table.line, value: .object(table.members)))
            }
        return FileNode(line: 1, value: .object(members))
    }

    /// `a.b = c` is `b = c` in the table `a`.
    private static func nested(_ name: [String], _ node: FileNode) -> FileNode.Member {
        var node = node
        for part in name.dropFirst().reversed() {
            node = FileNode(
                line: node.line, value: .object([FileNode.Member(name: part, node: node)]))
        }
        return FileNode.Member(name: name[0], node: node)
    }

    private mutating func readName() throws(DefinitionError) -> [String] {
        var parts: [String] = []
        repeat {
            skipSpace()
            if next == "\"" || next == "'" {
                parts.append(try readString())
            } else {
                let part = takeAll {
                    $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == "-")
                }
                guard !part.isEmpty else { throw fault("expected a name") }
                parts.append(part)
            }
            skipSpace()
            guard parts.count <= FileNode.maxDepth else {
                throw fault("the name has more than \(FileNode.maxDepth) dotted parts")
            }
        } while take(".")
        return parts
    }

    // MARK: - Values

    private mutating func readValue(depth: Int) throws(DefinitionError) -> FileNode {
        skipSpace()
        let start = line
        guard let first = next else { throw fault("expected a value at the end of the file") }
        switch first {
        case "\"", "'": return FileNode(line: start, value: .text(try readString()))
        case "[":
            guard depth < FileNode.maxDepth else {
                throw fault("lists are nested too deeply")
            }
            position += 1
            var elements: [FileNode] = []
            while true {
                guard skipSpaceAndLines() else { throw fault("the list is not closed") }
                if take("]") { return FileNode(line: start, value: .list(elements)) }
                elements.append(try readValue(depth: depth + 1))
                guard skipSpaceAndLines(), take(",") || next == "]" else {
                    throw fault("expected a comma or ]")
                }
            }
        default:
            return FileNode(line: start, value: .text(try readWord()))
        }
    }

    private mutating func readString() throws(DefinitionError) -> String {
        let start = line
        let quote = text[position]
        let isLong = text[position...].starts(with: [quote, quote, quote])
        position += isLong ? 3 : 1
        // A newline directly after the opening quotes is not part of the string.
        if isLong, next?.isNewline == true { step() }
        var result = ""
        while let character = next {
            if character == quote, !isLong || text[position...].starts(with: [quote, quote, quote])
            {
                position += isLong ? 3 : 1
                return result
            }
            guard isLong || !character.isNewline else { break }
            step()
            guard character == "\\", quote == "\"" else {
                result.append(character)
                continue
            }
            // A backslash at the end of a line continues the string after the next line's
            // indentation.
            if next?.isNewline == true {
                while next?.isWhitespace == true { step() }
            } else {
                result += try readEscape()
            }
        }
        throw DefinitionError(line: start, cause: "the string that begins here is not closed")
    }

    // MARK: - Whitespace

    private mutating func skipSpace() {
        while next == " " || next == "\t" { position += 1 }
    }

    /// Skips whitespace and comments; returns false at the end of the file.
    private mutating func skipSpaceAndLines() -> Bool {
        while let character = next {
            if character == "#" {
                while next?.isNewline == false { position += 1 }
            } else if character == " " || character == "\t" || character.isNewline {
                step()
            } else {
                return true
            }
        }
        return false
    }
}
