import MartletJSONCoding

/// A compiled JSON Schema. Subschemas refer to each other by index, because references may be
/// recursive.
struct Schema: Sendable {
    /// The index of a subschema in `parts`.
    typealias Part = Int

    /// The schema's source text.
    let text: [UInt8]
    /// The subschemas, each a list of keywords that a value must all satisfy. The first is the
    /// root.
    let parts: [[Keyword]]
    let draft: SchemaDraft
    /// Whether validation must track which properties and elements were evaluated.
    let hasUnevaluated: Bool
    /// Warnings about the parts of the schema that have no effect.
    let warnings: [String]

    /// The constraint of one keyword, or of a few related keywords.
    enum Keyword: Sendable {
        case itself(ValueKeyword)
        case inside(InnerKeyword)
        case together(Combination)
        /// Applies to the properties or elements that no other keyword has evaluated.
        case unevaluated(ValueTypes, Part)
    }

    /// An assertion on the value itself, which needs no subschema.
    indirect enum ValueKeyword: Sendable {
        case rejectAll
        case type(ValueTypes)
        /// The allowed values: in order for messages, and as a set for lookup.
        case choice([JSONNode], Set<JSONNode>)
        case number(NumberRange)
        case text(TextRange)
        case array(ArrayRange)
        case object(ObjectRange)
    }

    /// A keyword that applies subschemas to a value's elements or properties.
    indirect enum InnerKeyword: Sendable {
        case elements(first: [Part], others: Part?)
        case contains(Part, least: Int, most: Int?)
        case properties(PropertySchemas)
        case propertyNames(Part)
    }

    /// A keyword that applies subschemas to the value itself.
    enum Combination: Sendable {
        case all([Part])
        case any([Part])
        case exactlyOne([Part])
        case not(Part)
        case condition(Part, then: Part?, otherwise: Part?)
        /// Subschemas that apply if the value has the named property.
        case dependent([(name: [UInt8], part: Part)])
    }

    struct NumberRange: Sendable {
        var bounds = NumberBounds()
        var exclusiveMinimum: NumberBounds.Bound?
        var exclusiveMaximum: NumberBounds.Bound?
        var multipleOf: NumberBounds.Bound?
    }

    struct TextRange: Sendable {
        var minimum = 0
        var maximum: Int?
        var pattern: Pattern?
        var format: TextFormat?
    }

    struct ArrayRange: Sendable {
        var minimum = 0
        var maximum: Int?
        var isUnique = false
    }

    struct ObjectRange: Sendable {
        var minimum = 0
        var maximum: Int?
        var required: [[UInt8]] = []
        /// The properties that are required if the named property is present.
        var dependent: [(name: [UInt8], others: [[UInt8]])] = []
    }

    struct PropertySchemas: Sendable {
        var named: [[UInt8]: Part] = [:]
        var patterns: [(Pattern, Part)] = []
        var others: Part?
    }
}

/// A set of JSON value types.
struct ValueTypes: OptionSet, Sendable {
    let rawValue: UInt8

    static let null = ValueTypes(rawValue: 1)
    static let boolean = ValueTypes(rawValue: 2)
    static let integer = ValueTypes(rawValue: 4)
    static let number = ValueTypes(rawValue: 8)
    static let string = ValueTypes(rawValue: 16)
    static let array = ValueTypes(rawValue: 32)
    static let object = ValueTypes(rawValue: 64)

    /// Each type with its name in schemas and its description in messages.
    static let all: [(type: ValueTypes, name: String, words: String)] = [
        (.object, "object", "an object"), (.array, "array", "an array"),
        (.string, "string", "a string"), (.integer, "integer", "an integer"),
        (.number, "number", "a number"), (.boolean, "boolean", "true or false"),
        (.null, "null", "null"),
    ]

    var words: [String] { Self.all.filter { contains($0.type) }.map(\.words) }
}
