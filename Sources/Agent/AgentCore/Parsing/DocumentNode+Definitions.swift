import MartletConfigDocuments
import MartletJSONCoding
import MartletTextDecoding
import MartletYAMLParsing

// Definition files. Their maps can repeat a name, which `FileObject` merges or reports.
extension DocumentNode {
    /// The maximum nesting depth of lists and objects.
    static let maxDepth: Int = YAMLFile.maxDepth

    /// The elements of a list; any other value is a list of one.
    var elements: [DocumentNode] {
        if case .list(let elements) = content { elements } else { [self] }
    }

    /// Whether it is an object or a list of objects.
    var holdsObjects: Bool {
        elements.allSatisfy { if case .map = $0.content { true } else { false } }
    }

    /// The members of an object, or of a list of objects, which is how JSON represents HCL blocks.
    var mergedMembers: [Member]? {
        guard holdsObjects, !elements.isEmpty else { return nil }
        return elements.flatMap { element -> [Member] in
            if case .map(let members) = element.content { members } else { [] }
        }
    }

    /// Whether it holds nothing but empty strings, lists and objects, which Go treats as unset.
    var isBlank: Bool {
        switch content {
        case .null: true
        case .text(let text): text.isEmpty
        case .list(let elements): elements.allSatisfy(\.isBlank)
        case .map(let members): members.isEmpty
        }
    }

    /// Whether it holds nothing but Go's zero values, which clients send for unset fields.
    var isZero: Bool {
        switch content {
        case .null: true
        case .text(let text): ["", "0", "0s", "false"].contains(text)
        case .list(let elements): elements.allSatisfy(\.isZero)
        case .map(let members): members.allSatisfy(\.value.isZero)
        }
    }

    /// Parses a file in the format of its extension. As in HashiCorp's tools, an HCL file can hold
    /// JSON. Without a known extension, the content decides between HCL, JSON and YAML.
    package static func definitions(_ bytes: [UInt8], name: String = "") throws(DefinitionError)
        -> DocumentNode
    {
        let text: [UInt8]
        do { text = try TextEncoding.utf8.decode(bytes) } catch {
            throw DefinitionError(line: error.line, cause: error.cause, remedy: error.remedy)
        }
        if name.hasSuffix(".toml") { return try readTOML(text) }
        let first = text.first { $0 > 0x20 }
        if name.hasSuffix(".hcl") {
            return try first == UInt8(ascii: "{") ? readJSON(text) : HCLReader.read(text)
        }
        guard let first else { throw DefinitionError(cause: "the file is empty") }
        if name.hasSuffix(".json") { return try readJSON(text) }
        if name.hasSuffix(".yaml") || name.hasSuffix(".yml") { return try readYAML(text) }
        if let root = try? HCLReader.read(text), !root.isBlank { return root }
        // YAML's flow style has braces as well, but usually unquoted keys.
        let isJSON: Bool =
            "{[".utf8.contains(first)
            && text.first { $0 > 0x20 && !"{[".utf8.contains($0) } == UInt8(ascii: "\"")
        return try isJSON ? readJSON(text) : readYAML(text)
    }

    private static func readTOML(_ bytes: [UInt8]) throws(DefinitionError) -> DocumentNode {
        do throws(DocumentError) {
            return try DocumentReader.toml(bytes)
        } catch {
            throw DefinitionError(line: error.line, cause: error.reason)
        }
    }

    private static func readJSON(_ bytes: [UInt8]) throws(DefinitionError) -> DocumentNode {
        let root: YAMLNode
        do throws(JSONReader.ParseError) {
            root = try YAMLNode.parseJSON(bytes, maxDepth: maxDepth)
        } catch {
            let line = bytes.prefix(error.offset).count { $0 == 0x0a } + 1
            let place = error.path.isEmpty ? "" : "\(error.path): "
            let fault = DocumentError(line: line, place + error.reason).notingNoBreakSpace(
                in: bytes)
            let isYAML: Bool = bytes.first { $0 > 0x20 }.map("{[".utf8.contains) == false
            throw DefinitionError(
                line: line, cause: fault.reason,
                remedy: isYAML ? "if the file holds YAML, rename it to .yaml" : "")
        }
        do { return try convert(root) } catch { throw fault(error) }
    }

    private static func readYAML(_ bytes: [UInt8]) throws(DefinitionError) -> DocumentNode {
        do throws(YAMLFileError) {
            let root = try YAMLFile.read(
                bytes, secondDocumentRemedy: "move it to a separate file, or remove the ---",
                convert: convert)
            return root ?? DocumentNode(content: .null, line: 1)
        } catch {
            throw fault(error)
        }
    }

    private static func fault(_ error: YAMLFileError) -> DefinitionError {
        DefinitionError(line: error.line, cause: error.cause, remedy: error.remedy)
    }

    private static func convert(_ node: YAMLNode) throws(YAMLFileError) -> DocumentNode {
        let content: Content =
            switch node.content {
            case .scalar(let text, _, _): node.isNull ? .null : .text(text)
            case .sequence(let elements): .list(try elements.map(convert))
            case .mapping(let entries): .map(try members(entries))
            }
        return DocumentNode(content: content, line: node.line)
    }

    /// Drops merged entries that are overridden. Other duplicates stay for `FileObject` to report.
    private static func members(_ entries: [YAMLNode.Entry]) throws(YAMLFileError) -> [Member] {
        let lastIndex = Dictionary(zip(entries.map(\.key.text), entries.indices)) { $1 }
        var members: [Member] = []
        for (index, entry) in entries.enumerated() {
            guard let name = entry.key.text else {
                throw YAMLFileError(
                    line: entry.key.line, cause: "a mapping key must be a string",
                    remedy: "write `name: value`")
            }
            if entry.isMerged, lastIndex[name] != index { continue }
            members.append(Member(name: name, value: try convert(entry.value)))
        }
        return members
    }
}
