/// Parses the HCL of consul-template and Consul agent files: attributes, and blocks in braces.
/// Blocks with the same name form a list.
struct HCLReader: TextReading {
    let text: [Character]
    var place = 0
    var line = 1

    private static let maxInterpolationLength: Int = 256

    private init(_ text: [Character]) { self.text = text }

    /// Parses a whole file.
    static func read(_ bytes: [UInt8]) throws(FileFault) -> FileNode {
        var reader = HCLReader(try characters(of: bytes))
        let members = try reader.readMembers(depth: 0)
        guard reader.next == nil else { throw reader.fault("unmatched }") }
        return FileNode(line: 1, value: .object(members))
    }

    // MARK: - Blocks

    /// Reads attributes and blocks up to a closing brace or the end of the file.
    private mutating func readMembers(depth: Int) throws(FileFault) -> [FileNode.Member] {
        var members: [FileNode.Member] = []
        var blocks: [String: [FileNode]] = [:]
        while try skipSpace(), next != "}" {
            let name = try readName()
            _ = try skipSpace()
            if take("=") {
                members.append(FileNode.Member(name: name, node: try readValue(depth: depth)))
            } else {
                let block = try readBlock(of: name, depth: depth)
                // The first block is a placeholder until all blocks with its name are read.
                if blocks[name] == nil { members.append(FileNode.Member(name: name, node: block)) }
                blocks[name, default: []].append(block)
            }
            _ = try skipSpace()
            _ = take(",")
        }
        return members.map { member in
            guard let all = blocks[member.name], all.count > 1, member.node == all[0] else {
                return member
            }
            return FileNode.Member(
                name: member.name, node: FileNode(line: member.node.line, value: .list(all)))
        }
    }

    /// Reads `{ ... }`, or `"label" { ... }`, which is a nested block.
    private mutating func readBlock(of name: String, depth: Int) throws(FileFault) -> FileNode {
        guard depth < FileNode.maxDepth else { throw fault("blocks are nested too deeply") }
        let start = line
        if next == "\"" {
            let label = try readText()
            _ = try skipSpace()
            let block = try readBlock(of: label, depth: depth + 1)
            return FileNode(
                line: start, value: .object([FileNode.Member(name: label, node: block)]))
        }
        guard take("{") else { throw fault("expected = or { after \(name)") }
        let members = try readMembers(depth: depth + 1)
        guard take("}") else {
            throw FileFault(line: start, cause: "the block that begins here is not closed")
        }
        return FileNode(line: start, value: .object(members))
    }

    private mutating func readName() throws(FileFault) -> String {
        if next == "\"" { return try readText() }
        let name = takeAll { $0.isLetter || $0.isNumber || "_-.".contains($0) }
        guard !name.isEmpty else { throw fault("expected a name") }
        return name
    }

    // MARK: - Values

    private mutating func readValue(depth: Int) throws(FileFault) -> FileNode {
        guard try skipSpace() else { throw fault("expected a value at the end of the file") }
        let start = line
        switch next {
        case "\"": return FileNode(line: start, value: .text(try readText()))
        case "<": return FileNode(line: start, value: .text(try readLines()))
        case "{": return try readBlock(of: "", depth: depth)
        case "[": return FileNode(line: start, value: .list(try readList(depth: depth + 1)))
        default: return FileNode(line: start, value: .text(try readWord()))
        }
    }

    private mutating func readList(depth: Int) throws(FileFault) -> [FileNode] {
        guard depth < FileNode.maxDepth else { throw fault("lists are nested too deeply") }
        place += 1
        var elements: [FileNode] = []
        while true {
            guard try skipSpace() else { throw fault("the list is not closed") }
            if take("]") { return elements }
            elements.append(try readValue(depth: depth))
            guard try skipSpace(), take(",") || next == "]" else {
                throw fault("expected a comma or ]")
            }
        }
    }

    private mutating func readText() throws(FileFault) -> String {
        place += 1
        var result = ""
        while let letter = next, !letter.isNewline {
            if let end = interpolationEnd {
                result += String(text[place...end])
                place = end + 1
                continue
            }
            place += 1
            switch letter {
            case "\"": return result
            case "\\": result += try readEscape()
            default: result.append(letter)
            }
        }
        throw fault("unterminated string")
    }

    /// The end of the `${ ... }` that begins here. HCL keeps it verbatim, even if it contains
    /// quotes.
    private var interpolationEnd: Int? {
        guard text[place...].starts(with: ["$", "{"]) else { return nil }
        var (depth, quoteCount) = (0, 0)
        for index in (place + 1..<text.count).prefix(Self.maxInterpolationLength) {
            switch text[index] {
            case "{": depth += 1
            case "}": depth -= 1
            case "\"": quoteCount += 1
            // Released versions decode escapes here, and an unclosed `${` is plain text to them.
            case "\\": return nil
            default: if text[index].isNewline { return nil }
            }
            if depth == 0 { return quoteCount.isMultiple(of: 2) ? index : nil }
        }
        return nil
    }

    /// Reads a heredoc between `<<WORD` and `WORD`. With `<<-WORD`, the indentation of the closing
    /// line is removed from all lines.
    private mutating func readLines() throws(FileFault) -> String {
        let start = line
        place += 1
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
        throw FileFault(
            line: start, cause: "the heredoc that begins here is not closed",
            remedy: "end it with \(word) on a line of its own")
    }

    // MARK: - Whitespace

    /// Skips whitespace and comments; returns false at the end of the file.
    private mutating func skipSpace() throws(FileFault) -> Bool {
        while let letter = next {
            if letter.isWhitespace {
                step()
            } else if letter == "#" || text[place...].starts(with: ["/", "/"]) {
                _ = takeAll { _ in true }
            } else if text[place...].starts(with: ["/", "*"]) {
                try skipLongComment()
            } else {
                return true
            }
        }
        return false
    }

    private mutating func skipLongComment() throws(FileFault) {
        let start = line
        place += 2
        while next != nil {
            if text[place...].starts(with: ["*", "/"]) {
                place += 2
                return
            }
            step()
        }
        throw FileFault(line: start, cause: "the comment that begins here is not closed")
    }
}
