import MartletJSONCoding
import MartletSettings
import MartletTextDecoding

/// Validation of scalar values, such as numbers, booleans and URLs.
enum ScalarValues {
    /// Decodes a scalar value, and rejects one that is empty, too long or surrounded by whitespace.
    private static func scalarText(_ value: [UInt8], _ example: String) throws(ValidationError)
        -> String
    {
        guard !value.isEmpty else { throw ValidationError("the value is empty; write \(example)") }
        guard value.count <= ValidationLimits.scalarBytes else {
            throw ValidationError(
                "the value has more than \(ValidationLimits.scalarBytes) bytes; write \(example)")
        }
        try rejectWhitespace(around: value)
        guard let text = String(validating: value, as: UTF8.self) else {
            throw ValidationError("the value is not valid UTF-8; write \(example)")
        }
        return text
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0d) ~= byte }

    /// Rejects surrounding whitespace and a byte order mark. Editors add them, and most programs
    /// parse a value without stripping them.
    private static func rejectWhitespace(around value: [UInt8]) throws(ValidationError) {
        if value.hasByteOrderMark {
            throw ValidationError(
                "the value begins with a byte order mark; save it as UTF-8 without one")
        }
        guard let last = value.last, let first = value.first else { return }
        if isSpace(last) {
            let end = (value.lastIndex { !isSpace($0) } ?? -1) + 1
            let isLineEnd = value[end...].contains { $0 == 0x0a || $0 == 0x0d }
            let what = isLineEnd ? "a trailing newline" : "trailing whitespace"
            throw ValidationError("the value has \(what); remove it", at: end)
        }
        if isSpace(first) { throw ValidationError("the value has leading whitespace; remove it") }
    }

    // MARK: - Numbers

    static func checkInteger(_ value: [UInt8], _ bounds: NumberBounds) throws(ValidationError) {
        let text = try scalarText(value, "an integer such as 10")
        let digits = value.first == UInt8(ascii: "-") ? value.dropFirst() : value[...]
        let wrong = digits.firstIndex { !(0x30...0x39 ~= $0) }
        guard wrong == nil, !digits.isEmpty else {
            throw ValidationError(
                "expected an integer with digits only, such as 10 or -3", at: wrong ?? 0)
        }
        guard digits.count == 1 || digits.first != 0x30 else {
            throw ValidationError(
                "the integer has leading zeros, which some programs read as octal; remove them")
        }
        guard Int64(text) != nil, let number = ExactNumber(value[...]) else {
            throw ValidationError(
                "\(MessageText.excerpt(of: value)) is out of range for a 64-bit integer")
        }
        try check(number, value, bounds)
    }

    static func checkNumber(_ value: [UInt8], _ bounds: NumberBounds) throws(ValidationError) {
        let text = try scalarText(value, "a number such as 1.5")
        guard let number = ExactNumber(value[...]) else {
            let isPart = { (byte: UInt8) in "0123456789+-.eE".utf8.contains(byte) }
            throw ValidationError(
                "expected a number such as 10, -0.5 or 1e6",
                at: value.firstIndex { !isPart($0) } ?? 0)
        }
        guard Double(text)?.isFinite ?? false else {
            throw ValidationError("\(MessageText.excerpt(of: value)) is too large for a number")
        }
        try check(number, value, bounds)
    }

    private static func check(
        _ number: ExactNumber, _ value: [UInt8], _ bounds: NumberBounds
    ) throws(ValidationError) {
        if let least = bounds.minimum, number < least.number {
            throw ValidationError(
                "\(MessageText.excerpt(of: value)) is less than the minimum, \(least.text)")
        }
        if let most = bounds.maximum, most.number < number {
            throw ValidationError(
                "\(MessageText.excerpt(of: value)) is greater than the maximum, \(most.text)")
        }
    }

    // MARK: - Other scalars

    static func checkBoolean(_ value: [UInt8]) throws(ValidationError) {
        let text = try scalarText(value, "true or false")
        guard text != "true", text != "false" else { return }
        let meant = GoNumber.truth(text).map { "; write \($0)" } ?? ""
        throw ValidationError("expected true or false, in lower case\(meant)")
    }

    static func checkDuration(_ value: [UInt8]) throws(ValidationError) {
        let text = try scalarText(value, "a duration such as 1m30s")
        // Go allows negative durations.
        let length = text.hasPrefix("-") ? String(text.dropFirst()) : text
        guard GoDuration.parse(length) != nil else {
            throw ValidationError(
                "expected a duration such as 500ms, 1.5h or 1m30s, with the units ns, us, ms, s, m "
                    + "and h"
            )
        }
        guard length == "0" || length.utf8.last.map({ !(0x30...0x39 ~= $0) && $0 != 0x2e }) ?? false
        else {
            throw ValidationError("the duration has no unit; write \(text)s if it means seconds")
        }
    }

    static func checkURL(_ value: [UInt8]) throws(ValidationError) {
        _ = try scalarText(value, "a URL such as https://example.com/")
        if let failure = URLText.validationError(inURL: value) { throw failure }
    }

    static func checkPattern(_ value: [UInt8], _ pattern: Pattern) throws(ValidationError) {
        var steps = StepBudget(ValidationLimits.steps)
        var fits = false
        do throws(StepBudget.Exhausted) {
            fits = try steps.match(pattern, value)
        } catch {
            throw ValidationError(
                "matching the pattern takes more than \(ValidationLimits.steps) steps; make the value "
                    + "shorter, or the pattern simpler")
        }
        guard !fits else { return }
        // `$` matches only at the very end. If trailing whitespace is the only obstacle, report
        // that.
        let line = value.prefix((value.lastIndex { !isSpace($0) } ?? -1) + 1)
        if line.count < value.count, let found = try? steps.match(pattern, Array(line)), found {
            try rejectWhitespace(around: value)
        }
        throw ValidationError(
            "the value does not match the pattern \(MessageText.excerpt(of: pattern.text.utf8))")
    }

    static func checkChoice(_ value: [UInt8], _ choices: [String]) throws(ValidationError) {
        // Compare bytes, because Swift strings are equal under Unicode canonical equivalence.
        guard !choices.contains(where: { $0.utf8.elementsEqual(value) }) else { return }
        let allowed = MessageText.list(choices.map { $0.isEmpty ? "the empty string" : $0 })
        try rejectWhitespace(around: value)
        throw ValidationError("the value is not one of the allowed values: \(allowed)")
    }
}

/// The inclusive minimum and maximum of a number.
struct NumberBounds: Sendable {
    struct Bound: Sendable {
        let text: String
        let number: ExactNumber

        init?(_ text: String) {
            guard let number = ExactNumber(Array(text.utf8)[...]) else { return nil }
            self.text = text
            self.number = number
        }
    }

    var minimum: Bound?
    var maximum: Bound?
}
