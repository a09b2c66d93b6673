import MartletJSONCoding

/// Validates one value against a schema.
struct SchemaValidator {
    /// A validation failure. Most are discarded because another alternative matches, so the message
    /// is built lazily.
    struct Mismatch {
        /// Indicates how likely the value was intended for the alternative that failed.
        enum Hint: Int {
            /// The schema requires another constant, so the value was probably meant for another
            /// alternative.
            case otherConstant
            case otherType
            case other
        }

        let offset: Int
        /// The nesting depth of the failure in the value.
        let depth: Int
        let hint: Hint
        /// The accepted types, if the wrong type is the only failure.
        var types: ValueTypes = []
        let reason: () -> String
    }

    /// The limit that aborted a validation.
    enum Stop: Error {
        case tooManySteps, tooDeep
    }

    let schema: Schema
    var steps = StepBudget(ValidationLimits.steps)
    /// The nesting depth of the current value.
    var depth = 0
    private var openCount = 0
    /// The indices of the properties or elements that successful keywords have evaluated, for the
    /// current value and its ancestors. Empty unless the schema has unevaluated keywords.
    var evaluated: [Int] = []

    /// Returns the error of the first value that does not conform. All values share one step
    /// budget.
    static func firstError(in values: [JSONNode], _ schema: Schema) -> ValidationError? {
        var check = SchemaValidator(schema: schema)
        do throws(Stop) {
            for value in values {
                guard let mismatch = try check.mismatch(value, 0) else { continue }
                return ValidationError(
                    mismatch.reason(), at: mismatch.offset, path: value.path(to: mismatch.offset))
            }
            return nil
        } catch {
            switch error {
            case .tooManySteps:
                return ValidationError(
                    "validating the value takes more than \(ValidationLimits.steps) steps; make the "
                        + "value shorter, or the schema simpler")
            case .tooDeep:
                return ValidationError(
                    "validating the value takes more than \(ValidationLimits.schemaDepth) nested "
                        + "schemas; use fewer levels of nesting")
            }
        }
    }

    private init(schema: Schema) { self.schema = schema }

    /// Validates a value against a subschema. Returns nil if it conforms.
    mutating func mismatch(_ value: JSONNode, _ part: Schema.Part) throws(Stop) -> Mismatch? {
        guard openCount < ValidationLimits.schemaDepth else { throw .tooDeep }
        openCount += 1
        defer { openCount -= 1 }
        try spend(1)
        let mark = evaluated.count
        for keyword in schema.parts[part] {
            try spend(1)
            guard let mismatch = try mismatch(value, keyword, evaluatedFrom: mark) else { continue }
            evaluated.removeLast(evaluated.count - mark)
            return mismatch
        }
        return nil
    }

    mutating func noteEvaluated(_ index: Int) {
        if schema.hasUnevaluated { evaluated.append(index) }
    }

    mutating func spend(_ count: Int) throws(Stop) {
        do throws(StepBudget.Exhausted) { try steps.take(count) } catch { throw .tooManySteps }
    }

    mutating func isExpression(_ text: [UInt8]) throws(Stop) -> Bool {
        do throws(StepBudget.Exhausted) {
            return try steps.isExpression(text, syntax: .schema)
        } catch {
            throw .tooManySteps
        }
    }

    mutating func matches(_ pattern: Pattern, _ text: [UInt8]) throws(Stop) -> Bool {
        do throws(StepBudget.Exhausted) {
            return try steps.match(pattern, text)
        } catch {
            throw .tooManySteps
        }
    }

    func makeMismatch(
        _ value: JSONNode, hint: Mismatch.Hint = .other, isInside: Bool = false,
        _ reason: @autoclosure @escaping () -> String
    ) -> Mismatch {
        Mismatch(
            offset: value.range.lowerBound, depth: isInside ? depth + 1 : depth, hint: hint,
            reason: reason)
    }

    /// Dispatches to a separate function for each kind of keyword. That keeps the stack frames
    /// small, which matters because each nested schema adds one.
    private mutating func mismatch(
        _ value: JSONNode, _ keyword: Schema.Keyword, evaluatedFrom mark: Int
    ) throws(Stop) -> Mismatch? {
        switch keyword {
        case .itself(let keyword): try mismatch(value, itself: keyword)
        case .inside(let keyword): try mismatch(value, inside: keyword)
        case .together(let combination): try mismatch(value, together: combination)
        case .unevaluated(let type, let part):
            try mismatch(value, unevaluated: type, part, evaluatedFrom: mark)
        }
    }

    // MARK: - Composition

    private mutating func mismatch(
        _ value: JSONNode, together combination: Schema.Combination
    ) throws(Stop) -> Mismatch? {
        switch combination {
        case .all(let parts):
            for part in parts { if let mismatch = try mismatch(value, part) { return mismatch } }
            return nil
        case .any(let parts): return try mismatch(value, anyOf: parts)
        case .exactlyOne(let parts): return try mismatch(value, oneOf: parts)
        case .not(let part):
            return try mismatch(value, part) == nil
                ? makeMismatch(value, "the value matches a schema that is excluded (not)") : nil
        case .condition(let condition, let then, let otherwise):
            guard let part = try mismatch(value, condition) == nil ? then : otherwise else {
                return nil
            }
            return try mismatch(value, part)
        case .dependent(let members):
            guard case .object(let object) = value.content else { return nil }
            for member in members where object[member.name] != nil {
                if let mismatch = try mismatch(value, member.part) { return mismatch }
            }
            return nil
        }
    }

    private mutating func mismatch(
        _ value: JSONNode, anyOf parts: [Schema.Part]
    ) throws(Stop) -> Mismatch? {
        var failed = FailedChoices()
        for part in parts {
            if let mismatch = try mismatch(value, part) {
                failed.add(mismatch, at: depth)
            } else if !schema.hasUnevaluated {
                // With unevaluated keywords, continue: every matching alternative contributes what
                // it evaluated.
                return nil
            }
        }
        return failed.count < parts.count ? nil : mismatch(value, failed)
    }

    private mutating func mismatch(
        _ value: JSONNode, oneOf parts: [Schema.Part]
    ) throws(Stop) -> Mismatch? {
        var failed = FailedChoices()
        for part in parts {
            if let mismatch = try mismatch(value, part) { failed.add(mismatch, at: depth) }
        }
        let count = parts.count - failed.count
        if count == 1 { return nil }
        return count == 0
            ? mismatch(value, failed)
            : makeMismatch(
                value, "the value matches \(count) alternatives, but must match only one (oneOf)")
    }

    /// A summary of the alternatives that did not match.
    private struct FailedChoices {
        private(set) var count = 0
        /// The failure of the alternative that was most likely intended: the one that matched
        /// deepest into the value.
        private(set) var nearest: Mismatch?
        /// All accepted types, or empty if any alternative failed for another reason than the type.
        private(set) var types: ValueTypes = []

        mutating func add(_ mismatch: Mismatch, at depth: Int) {
            let isAboutType = !mismatch.types.isEmpty && mismatch.depth == depth
            if count == 0 {
                types = isAboutType ? mismatch.types : []
            } else {
                types = isAboutType && !types.isEmpty ? types.union(mismatch.types) : []
            }
            count += 1
            if let nearest,
                (nearest.depth, nearest.hint.rawValue) >= (mismatch.depth, mismatch.hint.rawValue)
            {
                return
            }
            nearest = mismatch
        }
    }

    /// Chooses the failure to report when no alternative matches.
    private func mismatch(_ value: JSONNode, _ failed: FailedChoices) -> Mismatch? {
        // An alternative that failed inside the value is the intended one, so report its failure.
        guard let nearest = failed.nearest, failed.count > 1,
            nearest.offset == value.range.lowerBound
        else { return failed.nearest }
        if !failed.types.isEmpty { return mismatch(value, failed.types) ?? nearest }
        return makeMismatch(
            value, hint: nearest.hint,
            "none of \(failed.count) alternatives matches; the closest: \(nearest.reason())")
    }
}
