import JSONCoding
import YAMLParsing

/// Reads configuration files for `kvctl watch`, `KVConfiguration` and validation rules.
///
/// A file reads the same with or without a byte-order mark, and with any line ending. Every error
/// names a line.
package enum DocumentReader {
    /// The nesting limit of lists and maps.
    package static let maxDepth: Int = 100

    /// Reads a file of settings. The result is a map, which is empty for an empty file.
    package static func read(_ bytes: [UInt8], as format: DocumentFormat) throws(DocumentError)
        -> DocumentNode
    {
        let text = try DocumentText.decode(bytes)
        switch format {
        case .properties: return DocumentNode(members: try PropertiesParser.parse(text), line: 1)
        case .env:
            let members = try DotenvParser.parse(text, undefinedVariables: .reject)
            return DocumentNode(members: members, line: 1)
        case .json: return try map(json(text))
        case .yaml:
            let documents = try yamlDocuments(decoded: text)
            guard documents.count < 2 else {
                throw DocumentError(
                    line: documents[1].line,
                    "a second YAML document begins here; store each document under its own key")
            }
            return try documents.first.map(map) ?? DocumentNode(members: [], line: 1)
        }
    }

    /// The documents of a YAML stream with aliases resolved, without the empty ones that a leading
    /// or trailing `---` creates. Duplicate keys are errors.
    package static func yamlDocuments(_ bytes: [UInt8]) throws(DocumentError) -> [YAMLNode] {
        try yamlDocuments(decoded: DocumentText.decode(bytes))
    }

    /// Checks the syntax of a `.properties` file, and that it sets no name twice.
    package static func checkProperties(_ bytes: [UInt8]) throws(DocumentError) {
        try requireUniqueNames(PropertiesParser.parse(DocumentText.decode(bytes)))
    }

    /// Checks the syntax of a `.env` file, and that it sets no name twice. It may refer to
    /// variables that it does not set.
    package static func checkDotenv(_ bytes: [UInt8]) throws(DocumentError) {
        try requireUniqueNames(
            DotenvParser.parse(DocumentText.decode(bytes), undefinedVariables: .allow))
    }

    private static func requireUniqueNames(_ members: [DocumentNode.Member]) throws(DocumentError) {
        var lines: [[UInt8]: Int] = [:]
        for member in members {
            if let first = lines.updateValue(member.value.line, forKey: Array(member.name.utf8)) {
                throw DocumentError(
                    line: member.value.line,
                    "this name is already set in line \(first); remove one of them")
            }
        }
    }

    private static func map(_ root: YAMLNode) throws(DocumentError) -> DocumentNode {
        guard case .mapping = root.content else {
            throw DocumentError(
                line: root.line, "expected named settings, such as `port: 80` or {\"port\": 80}")
        }
        return try DocumentNode(root)
    }

    private static func json(_ text: [UInt8]) throws(DocumentError) -> YAMLNode {
        do throws(JSONReader.ParseError) {
            return try YAMLNode.parseJSON(text, maxDepth: maxDepth, requiring: .uniqueKeys)
        } catch {
            let line = text.prefix(error.offset).count { $0 == 0x0a } + 1
            let remedy: String =
                switch text.dropFirst(error.offset).first {
                case UInt8(ascii: "/"), UInt8(ascii: "#"): "; JSON has no comments"
                case UInt8(ascii: "}"), UInt8(ascii: "]"): "; JSON allows no trailing comma"
                default: ""
                }
            throw DocumentError(line: line, error.reason + remedy)
        }
    }

    private static func yamlDocuments(decoded text: [UInt8]) throws(DocumentError) -> [YAMLNode] {
        var documents: [YAMLNode] = []
        do throws(YAMLError) {
            var reader = YAMLTreeReader(text, maxDepth: maxDepth, mode: .resolveStrictly)
            while let root = try reader.nextDocument() {
                if !(root.isNull && root.text == "") { documents.append(root) }
            }
        } catch {
            // The parser may notice only on the next line.
            let lines = text.split(
                separator: 0x0a, maxSplits: error.line, omittingEmptySubsequences: false)
            if case .syntax = error.kind,
                let index = lines.prefix(error.line).suffix(2).firstIndex(where: {
                    $0.contains(":\u{a0}".utf8)
                })
            {
                throw noBreakSpace(line: index + 1)
            }
            throw DocumentError(error)
        }
        if text.contains(0xa0) { for root in documents { try rejectNoBreakIndentation(root) } }
        return documents
    }

    /// Text copied from web pages has no-break spaces. As indentation, they become part of a key,
    /// which silently moves it to the top level.
    private static func rejectNoBreakIndentation(_ node: YAMLNode) throws(DocumentError) {
        switch node.content {
        case .scalar: break
        case .sequence(let elements):
            for element in elements { try rejectNoBreakIndentation(element) }
        case .mapping(let entries):
            for entry in entries {
                if case .scalar(let key, isPlain: true, _) = entry.key.content,
                    key.unicodeScalars.first == "\u{a0}"
                {
                    throw noBreakSpace(line: entry.key.line)
                }
                try rejectNoBreakIndentation(entry.value)
            }
        }
    }

    private static func noBreakSpace(line: Int) -> DocumentError {
        DocumentError(line: line, "a no-break space (U+00A0) is used as white space; type a space")
    }
}
