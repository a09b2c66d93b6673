import RegularExpressions

/// The remaining step budget of a validation.
struct Steps {
    private(set) var left: Int

    init(_ count: Int) { left = count }

    /// The budget is exhausted. The caller chooses the message for the operation that it was
    /// running.
    struct AreOut: Error {}

    mutating func take(_ count: Int = 1) throws(AreOut) {
        guard count <= left else {
            left = 0
            throw AreOut()
        }
        left -= count
    }

    /// Returns whether a pattern matches anywhere in a string.
    mutating func match(_ pattern: Pattern, _ text: [UInt8]) throws(AreOut) -> Bool {
        do throws(RegexFault) {
            return try pattern.expression.matches(text, stepsLeft: &left)
        } catch {
            throw AreOut()
        }
    }

    /// Returns whether a string is a valid regular expression.
    mutating func isExpression(_ text: [UInt8], syntax: RegularExpression.Syntax) throws(AreOut)
        -> Bool
    {
        do throws(RegexFault) {
            _ = try RegularExpression(text, syntax: syntax, stepsLeft: &left)
            return true
        } catch {
            guard error != .outOfSteps else { throw AreOut() }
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
    ) throws(Mistake) {
        var steps = RuleBounds.steps
        do throws(RegexFault) {
            expression = try RegularExpression(text, syntax: syntax, stepsLeft: &steps)
        } catch {
            throw Mistake(error.reason, at: offset)
        }
        self.text = String(decoding: text, as: UTF8.self)
        instructionsLeft -= expression.instructionCount
        guard instructionsLeft >= 0 else {
            throw Mistake(
                "the patterns compile to more than \(RuleBounds.patternInstructions) "
                    + "instructions; shorten them, or use smaller repetition counts",
                at: offset)
        }
    }
}
