import MartletConfigDocuments
import MartletTextDecoding

/// Parses the HCL of consul-template and Consul agent files: attributes, and blocks in braces.
/// Blocks with the same name form a list.
struct HCLReader: TextScanner {
    let text: [Character]
    var position = 0
    var line = 1

    private static let maxInterpolationLength: Int = 256

    private init(_ text: [Character]) { self.text = text }

    /// Parses the decoded text of a whole file.
    static func read(_ text: [UInt8]) throws(DefinitionError) -> DocumentNode {
        var reader = HCLReader(Array(String(untrusted: text)))
        do throws(DocumentError) {
            let members = try reader.readMembers(depth: 0)
            guard reader.next == nil else { throw reader.fault("unmatched }") }
            return DocumentNode(content: .map(members), line: 1)
        } catch {
            throw DefinitionError(line: error.line, cause: error.reason)
        }
    }

    // MARK: - Blocks

    /// Reads attributes and blocks up to a closing brace or the end of the file.
    private mutating func readMembers(depth: Int) throws(DocumentError) -> [DocumentNode.Member] {
        var members: [DocumentNode.Member] = []
        var blocks: [String: [DocumentNode]] = [:]
        while try skipSpace(), next != "}" {
            let name = try readName()
            _ = try skipSpace()
            if take("=") {
                members.append(DocumentNode.Member(name: name, value: try readValue(depth: depth)))
            } else {
                let block = try readBlock(of: name, depth: depth)
                // The first block is a placeholder until all blocks with its name are read.
                if blocks[name] == nil {
                    members.append(DocumentNode.Member(name: name, value: block))
                }
                blocks[name, default: []].append(block)
            }
            _ = try skipSpace()
            _ = take(",")
        }
        return members.map { member in
            guard let all = blocks[member.name], all.count > 1, member.value == all[0] else {
                return member
            }
            return DocumentNode.Member(
                name: member.name, value: DocumentNode(content: .list(all), line: member.value.line)
            )
        }
    }

    /// Reads `{ ... }`, or `"label" { ... }`, which is a nested block.
    private mutating func readBlock(of name: String, depth: Int) throws(DocumentError)
        -> DocumentNode
    {
        guard depth < DocumentNode.maxDepth else { throw fault("blocks are nested too deeply") }
        let start = line
        if next == "\"" {
            let label = try readString()
            _ = try skipSpace()
            let block = try readBlock(of: label, depth: depth + 1)
            return DocumentNode(
                content: .map([DocumentNode.Member(name: label, value: block)]), line: start)
        }
        guard take("{") else { throw fault("expected = or { after \(name)") }
        let members = try readMembers(depth: depth + 1)
        guard take("}") else {
            throw DocumentError(line: start, "the block that begins here is not closed")
        }
        return DocumentNode(content: .map(members), line: start)
    }

    private mutating func readName() throws(DocumentError) -> String {
        if next == "\"" { return try readString() }
        let name = takeAll { $0.isLetter || $0.isNumber || "_-.".contains($0) }
        guard !name.isEmpty else { throw fault("expected a name") }
        return name
    }

    // MARK: - Values

    private mutating func readValue(depth: Int) throws(DocumentError) -> DocumentNode {
        guard try skipSpace() else { throw fault("expected a value at the end of the file") }
        let start = line
        switch next {
        case "\"": return DocumentNode(content: .text(try readString()), line: start)
        case "<": return DocumentNode(content: .text(try readHeredoc()), line: start)
        case "{": return try readBlock(of: "", depth: depth)
        case "[": return DocumentNode(content: .list(try readList(depth: depth + 1)), line: start)
        default: return DocumentNode(content: .text(try readWord()), line: start)
        }
    }

    private mutating func readList(depth: Int) throws(DocumentError) -> [DocumentNode] {
        guard depth < DocumentNode.maxDepth else { throw fault("lists are nested too deeply") }
        position += 1
        var elements: [DocumentNode] = []
        while true {
            guard try skipSpace() else { throw fault("the list is not closed") }
            if take("]") { return elements }
            elements.append(try readValue(depth: depth))
            guard try skipSpace(), take(",") || next == "]" else {
                throw fault("expected a comma or ]")
            }
        }
    }

    private mutating func readString() throws(DocumentError) -> String {
        position += 1
        var result = ""
        while let character = next, !character.isNewline {
            if let end = interpolationEnd {
                result += String(text[position...end])
                position = end + 1
                continue
            }
            position += 1
            switch character {
            case "\"": return String(untrusted: result.utf8)
            case "\\": result += try readEscape()
            default: result.append(character)
            }
        }
        throw fault("unterminated string")
    }

    /// The end of the `${ ... }` that begins here. HCL keeps it verbatim, even if it contains
    /// quotes.
    private var interpolationEnd: Int? {
        guard text[position...].starts(with: ["$", "{"]) else { return nil }
        var depth = 0
        var quoteCount = 0
        for index in (position + 1..<text.count).prefix(Self.maxInterpolationLength) {
            switch text[index] {
            case "{": depth += 1
            case "}": depth -= 1
            case "\"": quoteCount += 1
            // Stored definitions can have escapes here, and an unclosed `${` as plain text.
            case "\\": return nil
            default: if text[index].isNewline { return nil }
            }
            if depth == 0 { return quoteCount.isMultiple(of: 2) ? index : nil }
        }
        return nil
    }

    /// Reads a heredoc between `<<WORD` and `WORD`. With `<<-WORD`, the indentation of the closing
    /// line is removed from all lines.
    private mutating func readHeredoc() throws(DocumentError) -> String {
        let start = line
        position += 1
        guard take("<") else { throw fault("expected a value") }
        let isIndented = take("-")
        let word = takeAll { $0.isLetter || $0.isNumber || $0 == "_" }
        guard !word.isEmpty, next?.isNewline == true else {
            throw fault("expected a heredoc delimiter after <<", remedy: "write <<EOF")
        }
        var lines: [String] = []
        while next != nil {
            step()
            let content = takeAll { _ in true }
            let space = content.prefix { $0.isWhitespace }
            guard content.dropFirst(space.count) != word else {
                let isRemoved = isIndented && lines.allSatisfy { $0.hasPrefix(space) }
                return lines.map { $0.dropFirst(isRemoved ? space.count : 0) + "\n" }.joined()
                    + (isIndented ? "" : space)
            }
            lines.append(content)
        }
        throw DocumentError(
            line: start,
            "the heredoc that begins here is not closed; end it with \(word) on a line of its own")
    }

    // MARK: - Whitespace

    /// Skips whitespace and comments; returns false at the end of the file.
    private mutating func skipSpace() throws(DocumentError) -> Bool {
        while let character = next {
            if character.isWhitespace {
                step()
            } else if character == "#" || text[position...].starts(with: ["/", "/"]) {
                _ = takeAll { _ in true }
            } else if text[position...].starts(with: ["/", "*"]) {
                try skipLongComment()
            } else {
                return true
            }
        }
        return false
    }

    private mutating func skipLongComment() throws(DocumentError) {
        let start = line
        position += 2
        while next != nil {
            if text[position...].starts(with: ["*", "/"]) {
                position += 2
                return
            }
            step()
        }
        throw DocumentError(line: start, "the comment that begins here is not closed")
    }
}
