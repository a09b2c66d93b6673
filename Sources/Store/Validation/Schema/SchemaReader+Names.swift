import MartletJSONCoding

/// Classifies the names in a schema as keywords, annotations or errors.
extension SchemaReader {
    /// Annotations and identifiers, which constrain nothing by themselves.
    private static let annotations: Set<String> = [
        "$schema", "$id", "$comment", "$anchor", "$defs", "definitions", "title", "description",
        "default", "examples", "deprecated", "readOnly", "writeOnly", "contentEncoding",
        "contentMediaType", "contentSchema", "$dynamicAnchor", "$recursiveAnchor", "$vocabulary",
        // These are for editors.
        "markdownDescription", "deprecationMessage", "enumDescriptions", "defaultSnippets",
    ]

    /// Assertions of draft 3, OpenAPI and validators' extensions, and common guesses.
    private static let unsupported: [String: String] = [
        "divisibleBy": "write multipleOf", "extends": "write allOf", "disallow": "write not",
        "min": "write minimum, minLength or minItems",
        "max": "write maximum, maxLength or maxItems",
        "nullable": "write a type such as [\"string\", \"null\"]",
        "regexp": "write pattern", "range": "write minimum and maximum",
        "exclusiveRange": "write exclusiveMinimum and exclusiveMaximum",
        "formatMinimum": "remove it", "formatMaximum": "remove it",
        "formatExclusiveMinimum": "remove it", "formatExclusiveMaximum": "remove it",
        "uniqueItemProperties": "write uniqueItems, or remove it",
        "patternRequired": "write required", "allRequired": "write required",
        "anyRequired": "write anyOf", "oneRequired": "write oneOf", "prohibited": "write not",
        "deepRequired": "write required", "deepProperties": "write properties",
        "propertyDependencies": "write if and then",
    ]

    /// The replacements for keywords that later drafts removed.
    private static let successors: [String: String] = [
        "additionalItems": "write the list as prefixItems, and this schema as items",
        "dependencies": "write dependentRequired or dependentSchemas",
        "$recursiveRef": "write $dynamicRef",
    ]

    /// The keywords to suggest for a misspelling. Short ones are omitted, because any short name
    /// resembles them.
    private static let longNames: [String] = annotations.union(SchemaDraft.keywords.keys)
        .filter { $0.count > 3 }.sorted()

    mutating func checkNames(_ object: JSONNode.Object) throws(ValidationError) {
        for member in object.members {
            let name = String(decoding: member.name, as: UTF8.self)
            let offset = member.value.range.lowerBound
            if name == "$schema", try Self.draft(named: member.value) != draft {
                throw ValidationError(
                    "the whole schema is draft \(draft.name); remove this $schema", at: offset)
            }
            // By convention, names that begin with x- are extensions for other programs.
            if Self.annotations.contains(name) || name == draft.idKeyword || name.hasPrefix("x-") {
                continue
            }
            if let drafts = SchemaDraft.keywords[name] {
                guard !drafts.contains(draft) else { continue }
                let other = draft < drafts.lowerBound ? drafts.lowerBound : drafts.upperBound
                let successor = draft > other ? Self.successors[name].map { "\($0), or " } : nil
                throw ValidationError(
                    "draft \(draft.name) has no \(name); \(successor ?? "")"
                        + "set $schema to \"\(other.uri)\"", at: offset)
            } else if let remedy = Self.unsupported[name] {
                throw ValidationError("\(name) is not supported; \(remedy)", at: offset)
            } else {
                try checkUnknown(name, member.value)
            }
        }
    }

    private mutating func checkUnknown(_ name: String, _ value: JSONNode) throws(ValidationError) {
        let quoted = MessageText.quoted(name.utf8)
        let nearest = try nearestKeyword(to: name, value)
        guard declaresDraft, !Self.isMisspelling(name, of: nearest) else {
            throw ValidationError(
                "\(quoted) is not a keyword"
                    + (nearest.map { "; write \($0)" } ?? "; remove it, or prefix it with x-"),
                at: value.range.lowerBound)
        }
        warn("\(quoted) is not a keyword, and has no effect", at: value)
    }

    /// Returns the keyword that a name resembles. Each search compares it with every keyword, so
    /// the number of searches is limited.
    private mutating func nearestKeyword(to name: String, _ value: JSONNode) throws(ValidationError)
        -> String?
    {
        if let known = unknownNames[name] { return known }
        guard unknownNames.count < ValidationLimits.unknownKeywords else {
            throw ValidationError(
                "the schema has over \(ValidationLimits.unknownKeywords) unknown keywords; move "
                    + "subschemas into definitions", at: value.range.lowerBound)
        }
        let nearest = MessageText.nearest(name, among: Self.longNames)
        unknownNames[name] = .some(nearest)
        return nearest
    }

    /// Returns whether a name is probably a misspelled assertion. Short words resemble one another
    /// by chance (`time`, `type`), so they must consist of the same characters.
    private static func isMisspelling(_ name: String, of nearest: String?) -> Bool {
        guard let nearest, SchemaDraft.keywords[nearest] != nil else { return false }
        return nearest.count > 6 || name.lowercased().sorted() == nearest.lowercased().sorted()
    }
}
