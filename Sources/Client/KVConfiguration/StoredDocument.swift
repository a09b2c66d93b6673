import MartletConfigDocuments
import MartletJSONCoding
import MartletYAMLParsing

/// A parsed JSON or YAML value that holds part of the configuration.
indirect enum StoredDocument: Equatable, Sendable {
    /// A string, number or boolean, in its original spelling.
    case text(String)
    case list([String])
    case map([String: StoredDocument])
    /// A list with elements that are not scalars. No configuration type can represent it.
    case mixedList

    /// A parse error. It never quotes the document, which may be secret.
    struct Fault: Error, Equatable {
        let reason: String
    }

    /// The maximum nesting depth of lists and maps.
    static let maxDepth = 32

    /// Parses a value. Returns nil for a plain string or binary data.
    ///
    /// - Parameter replacesMap: whether the key held a map before. If so, the value is treated as
    ///   an invalid document even if the error precedes its first setting.
    static func read(_ value: [UInt8], replacesMap: Bool = false) throws(Fault) -> StoredDocument? {
        let start = value.first { $0 != 0x20 && $0 != 0x0a && $0 != 0x0d && $0 != 0x09 }
        let mayBeList = start == UInt8(ascii: "[") || start == UInt8(ascii: "-")
        let mayBeMap: Bool = replacesMap && start == UInt8(ascii: "{")
        guard mayBeList || mayBeMap || value.contains(UInt8(ascii: ":"))
        else { return nil }
        if start == UInt8(ascii: "{") || start == UInt8(ascii: "[") {
            // libyaml does not accept all JSON: it rejects the surrogate pairs that escape
            // characters above U+FFFF.
            if let root = try? YAMLNode.parseJSON(value, maxDepth: maxDepth) {
                return try convert(root)
            }
        }
        return try readYAML(value, replacesMap: replacesMap)
    }

    /// Looks up a path. A property name can span several components: `{"http.port": 80}`.
    func find(_ name: ArraySlice<String>) -> StoredDocument? {
        guard !name.isEmpty else { return self }
        guard case .map(let members) = self else { return nil }
        for count in 1...name.count {
            let member = members[name.prefix(count).joined(separator: ".")]
            if let found = member?.find(name.dropFirst(count)) { return found }
        }
        return nil
    }

    private static func list(_ elements: [StoredDocument?]) -> StoredDocument {
        var texts: [String] = []
        for element in elements {
            guard case .text(let text)? = element else { return .mixedList }
            texts.append(text)
        }
        return .list(texts)
    }

    /// Nil if the text does not begin with a list or a map.
    private static func readYAML(_ value: [UInt8], replacesMap: Bool) throws(Fault)
        -> StoredDocument?
    {
        var reader = YAMLTreeReader(value, maxDepth: maxDepth)
        let root: YAMLNode
        do throws(YAMLError) {
            guard let node = try reader.nextDocument() else { return nil }
            try reader.expectEndOfText()
            guard node.text == nil else { return nil }
            root = node
        } catch {
            guard reader.hasSeenCollection || replacesMap || hasMapAfterFirstLine(value) else {
                return nil
            }
            throw Fault(reason: reason(for: error))
        }
        return try convert(root)
    }

    private static func hasMapAfterFirstLine(_ value: [UInt8]) -> Bool {
        var reader = YAMLTreeReader(Array(value.drop { $0 != 0x0a }), maxDepth: maxDepth)
        guard case .mapping? = try? reader.nextDocument()?.content else { return false }
        return true
    }

    private static func reason(for error: YAMLError) -> String {
        switch error.kind {
        case .tooDeep: error.summary
        case .secondDocument: "a second document starts in line \(error.line)"
        // The name is not quoted: it may be a password that lacks its quotes.
        case .undefinedAlias:
            "line \(error.line) refers to an undefined anchor with *; "
                + "write the value out, or put quotes around it"
        case .encoding, .syntax, .aliasNotAllowed, .duplicateKey, .tooManyNodes, .excessiveAliasing:
            "cannot parse line \(error.line): \(error.summary)"
        }
    }

    private static func convert(_ node: YAMLNode) throws(Fault) -> StoredDocument? {
        do throws(DocumentError) {
            return StoredDocument(try DocumentNode(node))
        } catch {
            throw Fault(reason: "line \(error.line) has a key that is not a string")
        }
    }

    /// Nil for null.
    init?(_ node: DocumentNode) {
        switch node.content {
        case .null: return nil
        case .text(let text): self = .text(text)
        case .list(let elements): self = Self.list(elements.map(StoredDocument.init))
        case .map(let entries):
            var members: [String: StoredDocument] = [:]
            for entry in entries { members[entry.name] = StoredDocument(entry.value) }
            self = .map(members)
        }
    }

    /// The document without its secrets, for the cache file; nil if all of it is secret.
    func json(without secrets: SecretNames, at name: String) -> JSON? {
        guard !secrets.cover(name) else { return nil }
        switch self {
        case .text where secrets.reachBelow(name), .list where secrets.reachBelow(name): return nil
        case .text(let text): return .string(text)
        case .list(let texts): return .array(texts.map(JSON.string))
        case .mixedList: return nil
        case .map(let members):
            return .object(
                members.sorted { $0.key < $1.key }.compactMap { member, document in
                    document.json(without: secrets, at: "\(name).\(member)").map { (member, $0) }
                })
        }
    }
}
