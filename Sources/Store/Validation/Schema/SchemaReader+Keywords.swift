import MartletJSONCoding

/// Compiles each keyword and checks its argument.
extension SchemaReader {
    mutating func readKeywords(_ object: JSONNode.Object) throws(ValidationError) -> [Schema
        .Keyword]
    {
        // Assertions on the value itself come first, because they are cheaper and give clearer
        // errors.
        let itself = try readChoices(object) + readRanges(object)
        let inside = try readElementKeywords(object) + readPropertyKeywords(object)
        let together = try readCombinations(object)
        return itself.map(Schema.Keyword.itself) + inside.map(Schema.Keyword.inside)
            + together.map(Schema.Keyword.together) + (try readUnevaluated(object))
    }

    private mutating func readUnevaluated(_ object: JSONNode.Object) throws(ValidationError)
        -> [Schema
        .Keyword]
    {
        var keywords: [Schema.Keyword] = []
        for (name, type) in [
            ("unevaluatedProperties", ValueTypes.object), ("unevaluatedItems", .array),
        ] {
            guard let node = object[name] else { continue }
            hasUnevaluated = true
            keywords.append(.unevaluated(type, try readPart(node)))
        }
        return keywords
    }

    private mutating func parts(_ nodes: [JSONNode]) throws(ValidationError) -> [Schema.Part] {
        try nodes.map { (node) throws(ValidationError) in try readPart(node) }
    }

    private mutating func pattern(_ text: [UInt8], _ node: JSONNode) throws(ValidationError)
        -> Pattern
    {
        let offset = node.range.lowerBound
        var left = instructionsLeft
        if let pattern = try? Pattern(text, at: offset, instructionsLeft: &left) {
            instructionsLeft = left
            return pattern
        }
        return try Pattern(text, syntax: .schema, at: offset, instructionsLeft: &instructionsLeft)
    }

    /// Reports keywords that have no effect without `other`, because the author expected one.
    private mutating func check(_ names: [String], need other: String, _ object: JSONNode.Object)
        throws(ValidationError)
    {
        guard object[other] == nil else { return }
        for name in names {
            guard let node = object[name] else { continue }
            let reason = "\(name) has no effect without \(other)"
            guard declaresDraft else { throw ValidationError(reason, at: node.range.lowerBound) }
            warn(reason, at: node)
        }
    }

    // MARK: - The value itself

    private func readChoices(_ object: JSONNode.Object) throws(ValidationError) -> [Schema
        .ValueKeyword]
    {
        var keywords: [Schema.ValueKeyword] = []
        if let node = object["type"] {
            let isList = if case .array = node.content { true } else { false }
            var types: ValueTypes = []
            for name in isList ? try node.elements() : [node] {
                let text = String(decoding: try name.string(), as: UTF8.self)
                guard let known = ValueTypes.all.first(where: { $0.name == text }) else {
                    let names = MessageText.list(ValueTypes.all.map(\.name))
                    throw ValidationError("the type must be \(names)", at: name.range.lowerBound)
                }
                types.insert(known.type)
            }
            keywords.append(.type(types))
        }
        if let choices = try object["enum"]?.elements() {
            keywords.append(.choice(choices, Set(choices)))
        }
        if let value = object["const"] { keywords.append(.choice([value], [value])) }
        return keywords
    }

    private mutating func readRanges(_ object: JSONNode.Object) throws(ValidationError) -> [Schema
        .ValueKeyword]
    {
        var keywords: [Schema.ValueKeyword] = []
        func has(_ names: String...) -> Bool { names.contains { object[$0] != nil } }
        if has("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf") {
            let range = try numberRange(object)
            let zero = ExactNumber.small(0)
            if let divisor = range.multipleOf,
                !(zero < divisor.number) || zero.isMultiple(of: divisor.number) == nil
            {
                throw ValidationError(
                    "expected a positive number with at most 18 digits",
                    at: object["multipleOf"]?.range.lowerBound ?? 0)
            }
            keywords.append(.number(range))
        }
        if has("minLength", "maxLength", "pattern", "format") {
            var range = Schema.TextRange(
                minimum: try object["minLength"]?.count() ?? 0,
                maximum: try object["maxLength"]?.count()
            )
            if let node = object["pattern"] { range.pattern = try pattern(try node.string(), node) }
            if let node = object["format"] { range.format = try format(node) }
            keywords.append(.text(range))
        }
        if has("minItems", "maxItems", "uniqueItems") {
            keywords.append(
                .array(
                    Schema.ArrayRange(
                        minimum: try object["minItems"]?.count() ?? 0,
                        maximum: try object["maxItems"]?.count(),
                        isUnique: try object["uniqueItems"]?.bool() ?? false)))
        }
        if has("minProperties", "maxProperties", "required", "dependentRequired") {
            keywords.append(
                .object(
                    Schema.ObjectRange(
                        minimum: try object["minProperties"]?.count() ?? 0,
                        maximum: try object["maxProperties"]?.count(),
                        required: try object["required"]?.strings() ?? [],
                        dependent: try (object["dependentRequired"]?.members() ?? []).map {
                            (member) throws(ValidationError) in
                            (member.name, try member.value.strings())
                        })))
        }
        for member in try object["dependencies"]?.members() ?? [] {
            guard case .array = member.value.content else { continue }
            let others = try member.value.strings()
            keywords.append(.object(Schema.ObjectRange(dependent: [(member.name, others)])))
        }
        return keywords
    }

    private func numberRange(_ object: JSONNode.Object) throws(ValidationError)
        -> Schema.NumberRange
    {
        var range = Schema.NumberRange(
            bounds: NumberBounds(
                minimum: try object["minimum"]?.bound(), maximum: try object["maximum"]?.bound()),
            multipleOf: try object["multipleOf"]?.bound())
        if draft == .draft4 {
            // These are flags that modify minimum and maximum.
            if try object["exclusiveMinimum"]?.bool() == true {
                range.exclusiveMinimum = range.bounds.minimum
            }
            if try object["exclusiveMaximum"]?.bool() == true {
                range.exclusiveMaximum = range.bounds.maximum
            }
        } else {
            range.exclusiveMinimum = try object["exclusiveMinimum"]?.bound()
            range.exclusiveMaximum = try object["exclusiveMaximum"]?.bound()
        }
        return range
    }

    /// Parses a format. Returns nil if the draft does not define it, which makes it an annotation.
    private mutating func format(_ node: JSONNode) throws(ValidationError) -> TextFormat? {
        let name = String(decoding: try node.string(), as: UTF8.self)
        let quoted = MessageText.quoted(name.utf8)
        if let format = TextFormat(rawValue: name), format.firstDraft <= draft { return format }
        guard declaresDraft, draft < .draft7 || !TextFormat.unsupported.contains(name) else {
            let known = TextFormat.allCases.map(\.rawValue).joined(separator: ", ")
            throw ValidationError(
                "the format \(quoted) is not supported; use one of \(known), or a pattern",
                at: node.range.lowerBound)
        }
        warn("draft \(draft.name) has no format \(quoted), so it is not checked", at: node)
        return nil
    }

    // MARK: - Elements and properties

    private mutating func readElementKeywords(
        _ object: JSONNode.Object
    ) throws(ValidationError) -> [Schema.InnerKeyword] {
        var keywords: [Schema.InnerKeyword] = []
        var list = object["prefixItems"]
        var rest = object["items"]
        if let items = rest, case .array = items.content {
            guard draft < .draft2020 else {
                throw ValidationError(
                    "write a list of schemas as prefixItems", at: items.range.lowerBound)
            }
            list = items
            rest = object["additionalItems"]
        } else if let node = object["additionalItems"] {
            warn("additionalItems has no effect unless items is a list", at: node)
        }
        if list != nil || rest != nil {
            let first = try parts(try list?.elements() ?? [])
            let others = try rest.map { (node) throws(ValidationError) in try readPart(node) }
            keywords.append(.elements(first: first, others: others))
        }
        try check(["minContains", "maxContains"], need: "contains", object)
        if let node = object["contains"] {
            keywords.append(
                .contains(
                    try readPart(node), least: try object["minContains"]?.count() ?? 1,
                    most: try object["maxContains"]?.count()))
        }
        return keywords
    }

    private mutating func readPropertyKeywords(
        _ object: JSONNode.Object
    ) throws(ValidationError) -> [Schema.InnerKeyword] {
        var keywords: [Schema.InnerKeyword] = []
        var schemas = Schema.PropertySchemas()
        for member in try object["properties"]?.members() ?? [] {
            schemas.named[member.name] = try readPart(member.value)
        }
        for member in try object["patternProperties"]?.members() ?? [] {
            schemas.patterns.append(
                (try pattern(member.name, member.value), try readPart(member.value)))
        }
        if let node = object["additionalProperties"] { schemas.others = try readPart(node) }
        if !schemas.named.isEmpty || !schemas.patterns.isEmpty || schemas.others != nil {
            keywords.append(.properties(schemas))
        }
        if let node = object["propertyNames"] {
            keywords.append(.propertyNames(try readPart(node)))
        }
        return keywords
    }

    // MARK: - Combinations

    private mutating func readCombinations(
        _ object: JSONNode.Object
    ) throws(ValidationError) -> [Schema.Combination] {
        var keywords: [Schema.Combination] = []
        if let members = try object["dependentSchemas"]?.members() {
            var schemas: [(name: [UInt8], part: Schema.Part)] = []
            for member in members { schemas.append((member.name, try readPart(member.value))) }
            keywords.append(.dependent(schemas))
        }
        for member in try object["dependencies"]?.members() ?? [] {
            if case .array = member.value.content { continue }
            keywords.append(.dependent([(member.name, try readPart(member.value))]))
        }
        for (name, keyword) in [
            ("allOf", Schema.Combination.all), ("anyOf", Schema.Combination.any),
            ("oneOf", Schema.Combination.exactlyOne),
        ] {
            guard let node = object[name] else { continue }
            let nodes = try node.elements()
            guard !nodes.isEmpty else { throw node.expected("at least one schema") }
            keywords.append(keyword(try parts(nodes)))
        }
        if let node = object["not"] { keywords.append(.not(try readPart(node))) }
        try check(["then", "else"], need: "if", object)
        if let node = object["if"] {
            let condition = try readPart(node)
            let then = try object["then"].map { (node) throws(ValidationError) in try readPart(node)
            }
            let otherwise = try object["else"].map { (node) throws(ValidationError) in
                try readPart(node)
            }
            keywords.append(.condition(condition, then: then, otherwise: otherwise))
        }
        return keywords
    }
}
