import MartletValidation

/// Fuzzes validation rules and the values that they check. An input is a rule, a zero byte and a
/// value.
public struct ValueRulesTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "value-rules"
    /// A description of the input and the checked properties.
    public let summary = """
        validation rules and values: an error position within the input, or a rule that survives a \
        round trip
        """
    /// Byte strings that are common in this format.
    public let tokens = [
        "integer ", "number ", "..", "one-of ", "pattern ", "schema ", "{", "}", "[", "]", "\"",
        ",",
        "\"$ref\":\"#\"", "\"type\":", "\"properties\":{", "\"items\":", "\"pattern\":\"", "(?i)",
        "{2,3}",
        "1e9", "-0", "\u{85}", "&a ", "*a", "\0",
    ].map { Array($0.utf8) }

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        let schema = """
            schema {"type": "object", "required": ["port"], "additionalProperties": false, "properties": \
            {"port": {"type": "integer", "maximum": 65535}, "hosts": {"items": {"pattern": "^[a-z]+$"}}}}
            """
        return [
            ("json", #"{"a": [1, true, "x"]}"#), ("yaml", "a: [1, 2]\nb: &x text\nc: *x\n"),
            ("boolean", "true"), ("duration", "1m30s"), ("url", "https://a.example:80/x?y"),
            ("integer 1..10", "11"), ("number ..1.5e3", "-0.25"), ("one-of red,green", "red"),
            (#"one-of ["a,b", ""]"#, ""), ("pattern ^v[0-9]+(-rc)?$", "v12-rc"),
            ("yaml-" + schema, "port: 0x50\nhosts: [&a x, *a]\n---\n<<: {port: 1}\n"),
            ("exact properties", "a.b = \\u00e9\\\n  c\n! note\n"),
            ("env", "export A=\"x\\n\" # note\nB=${A:-y}$A\nC='z'\n"),
            (
                ##"schema {"$schema": "https://json-schema.org/draft/2019-09/schema", "$id": "a/b", "##
                    + ##""items": [{"$ref": "c#n"}], "unevaluatedItems": false, "$defs": {"c": "##
                    + ##"{"$id": "../a/c", "$anchor": "n", "pattern": "^(?!x).(?<=a)"}}}"##,
                #"["a"]"#
            ),
            (schema, #"{"port": 80, "hosts": ["a"]}"#),
        ].map { Array($0.utf8) + [0] + Array($1.utf8) }
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        let (rule, value) = Self.parts(of: input)
        // Mutate the rule only occasionally, because most mutated rules are invalid.
        if mutator.once(in: 4) { return mutator.damage(rule) + [0] + value }
        let other = mutator.once(in: 4) ? Self.parts(of: mutator.other()).value : value
        return rule + [0] + mutator.damage(other)
    }

    private static func parts(of input: [UInt8]) -> (rule: [UInt8], value: [UInt8]) {
        let end = input.firstIndex(of: 0) ?? input.count
        return (Array(input[..<end]), Array(input[end...].dropFirst()))
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        let (text, value) = Self.parts(of: input)
        // An error message quotes the input at one end, so the other end identifies the kind of
        // error.
        let letters = { (reason: String) in reason.filter { $0.isLetter && $0.isASCII } }
        let rule: ValidationRule
        do throws(InvalidRuleError) {
            rule = try ValidationRule(text)
        } catch {
            trace.note("no rule: \(letters(error.reason).suffix(12))")
            try Self.check(error.position, in: text)
            return Behaviour(isAccepted: false, trace)
        }
        trace.note(String(rule.text.prefix { $0 != " " }))
        let fault = rule.check(value)
        trace.note(fault.map { String(letters($0.reason).prefix(12)) } ?? "fits")
        if let fault { try Self.check(fault.position, in: value) }
        try Self.check(fault, by: try? ValidationRule(rule.text), of: value)
        return Behaviour(isAccepted: true, trace)
    }

    static func check(_ place: TextPosition, in text: [UInt8]) throws(PropertyViolation) {
        // YAML has other line terminators besides LF.
        let lines = String(decoding: text, as: UTF8.self).split(
            omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        try require(
            (1...lines.count).contains(place.line) && (1...text.count + 1).contains(place.column),
            "an error position is within the input", "\(place)")
    }

    static func check(
        _ fault: InvalidValueError?, by written: ValidationRule?, of value: [UInt8]
    ) throws(PropertyViolation) {
        guard let written else { throw PropertyViolation("a formatted rule can be parsed") }
        try require(
            written.check(value) == fault, "a rule survives a round trip",
            "\(written.text): \(fault.map(\.description) ?? "fits")")
    }
}
