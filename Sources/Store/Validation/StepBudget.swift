import MartletRegularExpressions

/// The remaining step budget of a validation.
struct StepBudget {
    private(set) var remaining: Int

    init(_ count: Int) { remaining = count }

    /// The budget is exhausted. The caller chooses the message for the operation that it was
    /// running.
    struct Exhausted: Error {}

    mutating func take(_ count: Int = 1) throws(Exhausted) {
        guard count <= remaining else {
            remaining = 0
            throw Exhausted()
        }
        remaining -= count
    }

    /// Returns whether a pattern matches anywhere in a string.
    mutating func match(_ pattern: Pattern, _ text: [UInt8]) throws(Exhausted) -> Bool {
        do throws(RegexError) {
            return try pattern.expression.matches(text, stepsLeft: &remaining)
        } catch {
            throw Exhausted()
        }
    }

    /// Returns whether a string is a valid regular expression.
    mutating func isExpression(_ text: [UInt8], syntax: RegularExpression.Syntax) throws(Exhausted)
        -> Bool
    {
        do throws(RegexError) {
            _ = try RegularExpression(text, syntax: syntax, stepsLeft: &remaining)
            return true
        } catch {
            guard error != .outOfSteps else { throw Exhausted() }
            return false
        }
    }
}

/// A compiled regular expression with its source text.
struct Pattern: Sendable {
    let text: String
    fileprivate let expression: RegularExpression

    /// Compiles an expression that is at `offset` in the rule. All patterns of a rule share the
    /// instruction budget.
    init(
        _ text: [UInt8], syntax: RegularExpression.Syntax = .re2, at offset: Int,
        instructionsLeft: inout Int
    ) throws(ValidationError) {
        var steps = ValidationLimits.steps
        do throws(RegexError) {
            expression = try RegularExpression(text, syntax: syntax, stepsLeft: &steps)
        } catch {
            throw ValidationError(error.reason, at: offset)
        }
        self.text = String(decoding: text, as: UTF8.self)
        instructionsLeft -= expression.instructionCount
        guard instructionsLeft >= 0 else {
            throw ValidationError(
                "the patterns compile to more than \(ValidationLimits.patternInstructions) "
                    + "instructions; shorten them, or use smaller repetition counts",
                at: offset)
        }
    }
}
