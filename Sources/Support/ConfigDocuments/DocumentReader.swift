import MartletJSONCoding
import MartletTextDecoding
import MartletYAMLParsing

/// Reads configuration files for kvctl, `KVConfiguration` and validation rules.
///
/// A file reads the same with or without a byte-order mark, and with any line ending. Every error
/// names a line.
package enum DocumentReader {
    /// The nesting limit of lists and maps.
    package static let maxDepth: Int = 100

    /// Reads a file of settings. The content of each section is a map.
    ///
    /// - Parameters:
    ///   - bytes: the file's content.
    ///   - format: its syntax.
    ///   - name: its name without a directory, which can select the dialect of Spring or .NET.
    ///   - encoding: its encoding; nil for UTF-8.
    ///   - isPartial: whether a base `.env` file may refer to variables that it does not set.
    package static func read(
        _ bytes: [UInt8], as format: DocumentFormat, named name: String = "",
        encoding: TextEncoding? = nil, isPartial: Bool = false
    ) throws(DocumentError) -> [DocumentSection] {
        let text = try DocumentText.decode(bytes, as: encoding)
        do {
            return try sections(in: text, as: format, named: name, isPartial: isPartial)
        } catch {
            throw format == .yaml ? error : error.notingNoBreakSpace(in: text)
        }
    }

    private static func sections(
        in text: [UInt8], as format: DocumentFormat, named name: String, isPartial: Bool
    ) throws(DocumentError) -> [DocumentSection] {
        let convention: FileFamily.Convention = FileFamily.convention(of: name)
        switch format {
        case .properties:
            return try propertiesSections(text).map { (members) throws(DocumentError) in
                try DocumentSection(DocumentNode(members: members, line: 1))
            }
        case .env:
            let assignments: [DotenvAssignment] = try DotenvParser.parse(text)
            // A profile's file can refer to its base file. `DocumentLayers` checks that.
            let members = try resolve(
                assignments, allowsUndefined: isPartial || name.hasPrefix(".env."))
            return [
                try DocumentSection(
                    DocumentNode(members: members, line: 1), assignments: assignments)
            ]
        case .toml: return [try DocumentSection(TOMLReader.parse(text))]
        case .json:
            let root = try json(convention == .dotnet ? JSONComments.blanked(text) : text)
            return [try DocumentSection(map(root))]
        case .yaml:
            let sections = try yamlDocuments(decoded: text).map { (root) throws(DocumentError) in
                try DocumentSection(map(root))
            }
            // Merging other streams, such as Kubernetes manifests, would make no sense.
            guard
                sections.count < 2 || convention == .spring
                    || sections.contains(where: { $0.condition != nil })
            else {
                throw DocumentError(
                    line: sections[1].content.line,
                    "a second YAML document begins here; store each document under its own key")
            }
            return sections
        }
    }

    /// Reads a TOML file.
    package static func toml(_ bytes: [UInt8]) throws(DocumentError) -> DocumentNode {
        let text: [UInt8] = try DocumentText.decode(bytes)
        do { return try TOMLReader.parse(text) } catch { throw error.notingNoBreakSpace(in: text) }
    }

    /// The documents of a YAML stream with aliases resolved, without the empty ones that a leading
    /// or trailing `---` creates. Duplicate keys are errors.
    package static func yamlDocuments(_ bytes: [UInt8], maxNodes: Int = .max) throws(DocumentError)
        -> [YAMLNode]
    {
        try yamlDocuments(decoded: DocumentText.decode(bytes), maxNodes: maxNodes)
    }

    /// Checks the syntax of a `.properties` file, and that no section sets a name twice.
    package static func checkProperties(_ bytes: [UInt8]) throws(DocumentError) {
        for members in try propertiesSections(DocumentText.decode(bytes)) {
            try requireUniqueNames(members)
        }
    }

    /// Checks the syntax of a `.env` file, and that it sets no name twice. It may refer to
    /// variables that it does not set.
    package static func checkDotenv(_ bytes: [UInt8]) throws(DocumentError) {
        try requireUniqueNames(
            resolve(DotenvParser.parse(DocumentText.decode(bytes)), allowsUndefined: true))
    }

    private static func resolve(_ assignments: [DotenvAssignment], allowsUndefined: Bool)
        throws(DocumentError) -> [DocumentNode.Member]
    {
        do throws(DotenvResolver.Failure) {
            return try DotenvResolver.resolve([assignments], allowsUndefined: allowsUndefined)[0]
        } catch {
            throw error.error
        }
    }

    /// Spring ignores a `#---` next to a comment. Here it still counts if a condition follows, so
    /// that the settings of two profiles never mix.
    private static func propertiesSections(_ text: [UInt8]) throws(DocumentError)
        -> [[DocumentNode.Member]]
    {
        var sections: [[DocumentNode.Member]] = []
        for part in try PropertiesParser.parse(text) where !part.members.isEmpty {
            if part.isNextToComment, !sections.isEmpty,
                try DocumentSection(DocumentNode(members: part.members, line: 1)).condition == nil
            {
                sections[sections.count - 1] += part.members
            } else {
                sections.append(part.members)
            }
        }
        return sections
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

    private static func yamlDocuments(decoded text: [UInt8], maxNodes: Int = .max)
        throws(DocumentError) -> [YAMLNode]
    {
        var documents: [YAMLNode] = []
        do throws(YAMLError) {
            var reader = YAMLTreeReader(
                text, maxDepth: maxDepth, maxNodes: maxNodes, mode: .resolveStrictly)
            while let root = try reader.nextDocument() {
                if !(root.isNull && root.text == "") { documents.append(root) }
            }
        } catch {
            throw NoBreakSpaces.line(causing: error, in: text).map(DocumentError.noBreakSpace)
                ?? DocumentError(error)
        }
        if text.contains(0xa0), let line = documents.lazy.compactMap(NoBreakSpaces.line).first {
            throw .noBreakSpace(line: line)
        }
        return documents
    }

}
