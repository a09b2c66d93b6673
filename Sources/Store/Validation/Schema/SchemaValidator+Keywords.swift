import MartletJSONCoding

/// The keywords that test a value itself, or its elements and properties.
extension SchemaValidator {
    /// The number of bytes charged as one step when a keyword reads a whole value.
    private static let bytesPerStep = 16

    // MARK: - The value itself

    mutating func mismatch(
        _ value: JSONNode, itself keyword: Schema.ValueKeyword
    ) throws(Stop) -> Mismatch? {
        switch (keyword, value.content) {
        case (.rejectAll, _): makeMismatch(value, "no value is allowed here; remove it")
        case (.type(let types), _): mismatch(value, types)
        case (.choice(let choices, let set), _): try mismatch(value, choices, set)
        case (.number(let range), .number(let text)): try mismatch(value, text, range)
        case (.text(let range), .string(let text)): try mismatch(value, text, range)
        case (.array(let range), .array(let elements)): try mismatch(value, elements, range)
        case (.object(let range), .object(let object)): try mismatch(value, object, range)
        // A keyword for one type accepts all values of other types.
        case (.number, _), (.text, _), (.array, _), (.object, _): nil
        }
    }

    func mismatch(_ value: JSONNode, _ types: ValueTypes) -> Mismatch? {
        let found: ValueTypes
        switch value.content {
        case .null: found = .null
        case .bool: found = .boolean
        case .string: found = .string
        case .array: found = .array
        case .object: found = .object
        case .number(let text):
            if types.contains(.number) { return nil }
            found = types.contains(.integer) && isWhole(text) ? .integer : .number
        }
        guard !types.contains(found) else { return nil }
        var mismatch = makeMismatch(
            value, hint: .otherType,
            "expected \(MessageText.list(types.words)), found \(found.words.joined())")
        mismatch.types = types
        return mismatch
    }

    private func isWhole(_ text: ArraySlice<UInt8>) -> Bool {
        // In draft 4, 1.0 is not an integer.
        guard schema.draft > .draft4 else { return !text.contains(where: ".eE".utf8.contains) }
        return ExactNumber(text)?.isInteger ?? false
    }

    mutating func mismatch(
        _ value: JSONNode, _ choices: [JSONNode], _ set: Set<JSONNode>
    ) throws(Stop) -> Mismatch? {
        try spend(value.range.count / Self.bytesPerStep)
        guard !set.contains(value) else { return nil }
        return makeMismatch(
            value, hint: .otherConstant,
            "expected \(MessageText.list(choices.map(Self.words)))")
    }

    private static func words(for choice: JSONNode) -> String {
        switch choice.content {
        case .null: "null"
        case .bool(let value): "\(value)"
        case .number(let text): MessageText.excerpt(of: text)
        case .string(let text): MessageText.quoted(text)
        case .array: "a specific array"
        case .object: "a specific object"
        }
    }

    mutating func mismatch(
        _ value: JSONNode, _ text: ArraySlice<UInt8>, _ range: Schema.NumberRange
    ) throws(Stop) -> Mismatch? {
        try spend(text.count / Self.bytesPerStep)
        guard let number = ExactNumber(text) else {
            preconditionFailure("a parsed number is malformed")
        }
        func wrong(_ what: String, _ bound: NumberBounds.Bound) -> Mismatch {
            self.makeMismatch(value, "\(MessageText.excerpt(of: text)) is \(what) \(bound.text)")
        }
        if let least = range.bounds.minimum, number < least.number {
            return wrong("less than the minimum,", least)
        }
        if let most = range.bounds.maximum, most.number < number {
            return wrong("greater than the maximum,", most)
        }
        if let above = range.exclusiveMinimum, !(above.number < number) {
            return wrong("not greater than", above)
        }
        if let below = range.exclusiveMaximum, !(number < below.number) {
            return wrong("not less than", below)
        }
        if let divisor = range.multipleOf, number.isMultiple(of: divisor.number) != true {
            return wrong("not a multiple of", divisor)
        }
        return nil
    }

    mutating func mismatch(
        _ value: JSONNode, _ text: [UInt8], _ range: Schema.TextRange
    ) throws(Stop) -> Mismatch? {
        try spend(text.count / Self.bytesPerStep)
        if range.minimum > 0 || range.maximum != nil {
            let count = text.count { $0 & 0xc0 != 0x80 }
            if let mismatch = mismatch(value, count, range.minimum, range.maximum, "character") {
                return mismatch
            }
        }
        if let pattern = range.pattern, !(try matches(pattern, text)) {
            return makeMismatch(
                value,
                "the string does not match the pattern \(MessageText.excerpt(of: pattern.text.utf8))"
            )
        }
        guard let format = range.format else { return nil }
        var fits = format.matches(text)
        if case .regex = format { fits = try isExpression(text) }
        return fits ? nil : makeMismatch(value, "expected \(format.example)")
    }

    private func mismatch(
        _ value: JSONNode, _ count: Int, _ least: Int, _ most: Int?, _ noun: String
    ) -> Mismatch? {
        if count < least {
            return makeMismatch(
                value, "expected at least \(MessageText.count(least, noun)), found \(count)")
        }
        guard let most, count > most else { return nil }
        return makeMismatch(
            value, "expected at most \(MessageText.count(most, noun)), found \(count)")
    }

    mutating func mismatch(
        _ value: JSONNode, _ elements: [JSONNode], _ range: Schema.ArrayRange
    ) throws(Stop) -> Mismatch? {
        if let mismatch = mismatch(value, elements.count, range.minimum, range.maximum, "element") {
            return mismatch
        }
        guard range.isUnique else { return nil }
        try spend(value.range.count / Self.bytesPerStep + elements.count)
        var places: [JSONNode: Int] = [:]
        places.reserveCapacity(elements.count)
        for (index, element) in elements.enumerated() {
            if let first = places.updateValue(index, forKey: element) {
                return makeMismatch(
                    element, "this element duplicates element [\(first)]; remove one of them")
            }
        }
        return nil
    }

    mutating func mismatch(
        _ value: JSONNode, _ object: JSONNode.Object, _ range: Schema.ObjectRange
    ) throws(Stop) -> Mismatch? {
        try spend(range.required.count + range.dependent.count)
        for name in range.required where object[name] == nil {
            return makeMismatch(
                value, isInside: true, "the property \(MessageText.quoted(name)) is missing")
        }
        for (name, others) in range.dependent where object[name] != nil {
            try spend(others.count)
            for other in others where object[other] == nil {
                return makeMismatch(
                    value, isInside: true,
                    "the property \(MessageText.quoted(other)) is missing; it is required by "
                        + MessageText.quoted(name))
            }
        }
        return mismatch(value, object.members.count, range.minimum, range.maximum, "property")
    }

    // MARK: - Elements and properties

    mutating func mismatch(
        _ value: JSONNode, inside keyword: Schema.InnerKeyword
    ) throws(Stop) -> Mismatch? {
        switch (keyword, value.content) {
        case (.elements(let first, let others), .array(let elements)):
            try mismatch(in: elements, first, others)
        case (.contains(let part, let least, let most), .array(let elements)):
            try mismatch(value, elements, contains: part, least, most)
        case (.properties(let schemas), .object(let object)): try mismatch(in: object, schemas)
        case (.propertyNames(let part), .object(let object)):
            try mismatch(inNamesOf: object, part)
        case (.elements, _), (.contains, _), (.properties, _), (.propertyNames, _): nil
        }
    }

    private mutating func mismatch(in value: JSONNode, _ part: Schema.Part) throws(Stop)
        -> Mismatch?
    {
        depth += 1
        let mark = evaluated.count
        defer {
            depth -= 1
            evaluated.removeLast(evaluated.count - mark)
        }
        return try mismatch(value, part)
    }

    mutating func mismatch(
        _ value: JSONNode, unevaluated type: ValueTypes, _ part: Schema.Part,
        evaluatedFrom mark: Int
    ) throws(Stop) -> Mismatch? {
        let children: [JSONNode]
        switch value.content {
        case .array(let elements) where type == .array: children = elements
        case .object(let object) where type == .object: children = object.members.map(\.value)
        case .null, .bool, .number, .string, .array, .object: return nil
        }
        try spend(evaluated.count - mark)
        let done = Set(evaluated[mark...])
        for (index, child) in children.enumerated() where !done.contains(index) {
            if let mismatch = try mismatch(in: child, part) { return mismatch }
            noteEvaluated(index)
        }
        return nil
    }

    mutating func mismatch(
        in elements: [JSONNode], _ first: [Schema.Part], _ others: Schema.Part?
    ) throws(Stop) -> Mismatch? {
        for (index, element) in elements.enumerated() {
            guard let part = index < first.count ? first[index] : others else { return nil }
            if let mismatch = try mismatch(in: element, part) { return mismatch }
            noteEvaluated(index)
        }
        return nil
    }

    mutating func mismatch(
        _ value: JSONNode, _ elements: [JSONNode], contains part: Schema.Part, _ least: Int,
        _ most: Int?
    ) throws(Stop) -> Mismatch? {
        var count = 0
        var nearest = Mismatch?.none
        for (index, element) in elements.enumerated() {
            if let mismatch = try mismatch(in: element, part) {
                nearest = mismatch
            } else {
                count += 1
                if schema.draft == .draft2020 { noteEvaluated(index) }
            }
        }
        if count < least {
            let reason = nearest.map { mismatch in { "; last mismatch: \(mismatch.reason())" } }
            return makeMismatch(
                value,
                "expected at least \(MessageText.count(least, "element")) to match the contains schema, "
                    + "found \(count)\(reason?() ?? "")")
        }
        guard let most, count > most else { return nil }
        return makeMismatch(
            value,
            "expected at most \(MessageText.count(most, "element")) to match the contains schema, "
                + "found \(count)")
    }

    mutating func mismatch(
        in object: JSONNode.Object, _ schemas: Schema.PropertySchemas
    ) throws(Stop) -> Mismatch? {
        for (index, member) in object.members.enumerated() {
            try spend(1)
            var isKnown = false
            if let part = schemas.named[member.name] {
                isKnown = true
                if let mismatch = try mismatch(in: member.value, part) { return mismatch }
            }
            for (pattern, part) in schemas.patterns where try matches(pattern, member.name) {
                isKnown = true
                if let mismatch = try mismatch(in: member.value, part) { return mismatch }
            }
            if isKnown || schemas.others != nil { noteEvaluated(index) }
            guard !isKnown, let others = schemas.others else { continue }
            guard let mismatch = try mismatch(in: member.value, others) else { continue }
            guard case .itself(.rejectAll) = schema.parts[others].first else { return mismatch }
            return makeMismatch(member.value, isInside: true, Self.unknown(member.name, schemas))
        }
        return nil
    }

    private static func unknown(_ name: [UInt8], _ schemas: Schema.PropertySchemas) -> String {
        let known = schemas.named.keys.map { String(decoding: $0, as: UTF8.self) }.sorted()
        let nearest = MessageText.nearest(String(decoding: name, as: UTF8.self), among: known)
        return "this property is not allowed; "
            + (nearest.map { "write \(MessageText.quoted($0.utf8))" } ?? "remove it")
    }

    mutating func mismatch(inNamesOf object: JSONNode.Object, _ part: Schema.Part) throws(Stop)
        -> Mismatch?
    {
        for member in object.members {
            let name = JSONNode(content: .string(member.name), range: member.value.range)
            guard let mismatch = try mismatch(in: name, part) else { continue }
            return makeMismatch(
                member.value, isInside: true, "invalid property name: \(mismatch.reason())")
        }
        return nil
    }
}
