import MartletJSONCoding

/// Compiles a `Schema` from its JSON. An assertion that cannot be enforced is rejected by name,
/// because a rule that accepts more than it declares is worse than none.
struct SchemaReader {
    /// The maximum number of warnings for one schema.
    private static let maxWarnings: Int = 100

    let root: JSONNode
    let draft: SchemaDraft
    /// Whether `$schema` names the draft. Only then are unknown keywords annotations, as the
    /// specification has it; in a schema written for this rule, they are likely mistakes.
    let declaresDraft: Bool
    var parts: [[Schema.Keyword]] = []
    /// The compiled subschemas, by their offset in the text.
    private(set) var partsByOffset: [Int: Schema.Part] = [:]
    var references: SchemaReferences
    var instructionsLeft: Int = ValidationLimits.patternInstructions
    var hasUnevaluated: Bool = false
    /// The unknown keywords, each with the keyword that it resembles, if any.
    var unknownNames: [String: String?] = [:]
    private var warnings: [ValidationError] = []

    /// Compiles a schema that is embedded in a rule's text.
    static func read(_ root: JSONNode, in text: [UInt8]) throws(ValidationError) -> Schema {
        var reader = try SchemaReader(root: root)
        _ = try reader.readPart(root)
        try reader.connectReferences()
        try reader.rejectCycles()
        return Schema(
            text: Array(text[root.range]), parts: reader.parts, draft: reader.draft,
            hasUnevaluated: reader.hasUnevaluated,
            warnings: reader.warnings.map {
                "\(root.path(to: $0.offset)): \($0.reason)"
            })
    }

    private init(root: JSONNode) throws(ValidationError) {
        self.root = root
        let declared = try root["$schema"].map(Self.draft)
        draft = declared ?? .draft2020
        declaresDraft = declared != nil
        references = SchemaReferences(root: root)
    }

    static func draft(named node: JSONNode) throws(ValidationError) -> SchemaDraft {
        guard case .string(let text) = node.content,
            let draft = SchemaDraft(uri: String(decoding: text, as: UTF8.self))
        else {
            throw ValidationError(
                "$schema must name draft \(MessageText.list(SchemaDraft.allCases.map(\.name))), such as "
                    + "\"\(SchemaDraft.draft7.uri)\"", at: node.range.lowerBound)
        }
        return draft
    }

    /// Compiles a subschema, or returns its index if it is already compiled.
    mutating func readPart(_ node: JSONNode) throws(ValidationError) -> Schema.Part {
        if let known = partsByOffset[node.range.lowerBound] { return known }
        let part = parts.count
        parts.append([])
        partsByOffset[node.range.lowerBound] = part
        switch node.content {
        case .bool(let fits): if !fits { parts[part] = [.itself(.rejectAll)] }
        case .object(let object):
            let outer = references.base
            defer { references.base = outer }
            // Up to draft 7, a reference replaces the schema that holds it.
            let isReplaced = draft <= .draft7 && object["$ref"] != nil
            if isReplaced { warnOfSiblings(object) } else { try checkNames(object) }
            if !isReplaced || part == 0 { try noteIdentifiers(node) }
            noteReferences(object, of: part)
            for name in ["$defs", "definitions"] {
                for member in try object[name]?.members() ?? [] { _ = try readPart(member.value) }
            }
            let keywords = isReplaced ? [] : try readKeywords(object)
            parts[part] = keywords
        case .null, .number, .string, .array:
            throw ValidationError(
                "expected a schema: an object, true or false", at: node.range.lowerBound)
        }
        return part
    }

    /// Records a warning about a construct that has no effect according to the specification.
    mutating func warn(_ reason: String, at node: JSONNode) {
        guard warnings.count < Self.maxWarnings, !warnings.contains(where: { $0.reason == reason })
        else { return }
        warnings.append(ValidationError(reason, at: node.range.lowerBound))
    }

    private mutating func warnOfSiblings(_ object: JSONNode.Object) {
        for member in object.members {
            let name = String(decoding: member.name, as: UTF8.self)
            guard name != "$ref", SchemaDraft.keywords[name] != nil else { continue }
            warn("draft \(draft.name) ignores \(name) next to $ref", at: member.value)
        }
    }
}

extension JSONNode {
    /// A property, if this is an object.
    subscript(name: String) -> JSONNode? {
        if case .object(let object) = content { object[name] } else { nil }
    }
}
