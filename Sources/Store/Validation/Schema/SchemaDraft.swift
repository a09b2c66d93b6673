/// A version of JSON Schema, with the keywords that constrain values in it.
enum SchemaDraft: Int, Comparable, CaseIterable, Sendable {
    case draft4, draft6, draft7, draft2019, draft2020

    /// The draft that `$schema` names, with either URL scheme and with or without `#`.
    init?(uri: String) {
        guard let draft = Self.allCases.last(where: { uri.contains($0.address) }) else {
            return nil
        }
        self = draft
    }

    var name: String {
        switch self {
        case .draft4: "4"
        case .draft6: "6"
        case .draft7: "7"
        case .draft2019: "2019-09"
        case .draft2020: "2020-12"
        }
    }

    private var address: String {
        self < .draft2019
            ? "json-schema.org/draft-0\(name)/schema" : "json-schema.org/draft/\(name)/schema"
    }

    /// The value of `$schema`.
    var uri: String { self < .draft2019 ? "http://\(address)#" : "https://\(address)" }

    /// The keyword that sets the base URI.
    var idKeyword: String { self == .draft4 ? "id" : "$id" }

    static func < (left: SchemaDraft, right: SchemaDraft) -> Bool { left.rawValue < right.rawValue }

    /// The drafts in which each assertion or applicator exists.
    static let keywords: [String: ClosedRange<SchemaDraft>] = {
        let groups: [(drafts: ClosedRange<SchemaDraft>, names: [String])] = [
            (
                draft4...draft2020,
                [
                    "$ref", "type", "enum", "minimum", "maximum", "exclusiveMinimum",
                    "exclusiveMaximum", "multipleOf", "minLength", "maxLength", "pattern", "format",
                    "minItems", "maxItems", "uniqueItems", "items", "minProperties",
                    "maxProperties", "required", "properties", "patternProperties",
                    "additionalProperties", "allOf", "anyOf", "oneOf", "not",
                ]
            ),
            (draft4...draft7, ["dependencies"]),
            (draft4...draft2019, ["additionalItems"]),
            (draft6...draft2020, ["const", "contains", "propertyNames"]),
            (draft7...draft2020, ["if", "then", "else"]),
            (draft2019...draft2019, ["$recursiveRef"]),
            (
                draft2019...draft2020,
                [
                    "minContains", "maxContains", "dependentRequired", "dependentSchemas",
                    "unevaluatedItems", "unevaluatedProperties",
                ]
            ),
            (draft2020...draft2020, ["prefixItems", "$dynamicRef"]),
        ]
        return Dictionary(
            uniqueKeysWithValues: groups.flatMap { group in group.names.map { ($0, group.drafts) } }
        )
    }()
}
