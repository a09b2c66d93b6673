import MartletJSONCoding
import MartletTextDecoding
import MartletYAMLParsing

/// The text form of a rule, which users type and the store holds: a type name, optionally followed
/// by a space and an argument.
extension ValidationRule {
    private static let typeNames = [
        "json", "yaml", "integer", "number", "boolean", "duration", "url", "one-of", "pattern",
        "schema", "yaml-schema", "properties", "env",
    ]

    /// Type names of other tools, each with the name to suggest instead.
    private static let foreignTypeNames = [
        "int": "integer", "long": "integer", "float": "number", "double": "number",
        "decimal": "number", "bool": "boolean", "enum": "one-of", "oneof": "one-of",
        "regex": "pattern", "regexp": "pattern", "uri": "url", "yml": "yaml",
        "jsonschema": "schema", "json-schema": "schema", "range": "integer", "dotenv": "env",
    ]

    /// The keyword that precedes a rule for a single key.
    private static let exactWord: String = "exact"

    /// Parses a rule, such as `integer 1..10`, `one-of red,green` or `schema {"type": "object"}`.
    public init(_ text: String) throws(InvalidRuleError) { try self.init(Array(text.utf8)) }

    /// Parses a rule from its UTF-8 bytes.
    public init(_ text: [UInt8]) throws(InvalidRuleError) {
        do throws(ValidationError) {
            self = try Self.read(text)
        } catch {
            throw error.located(inRule: text)
        }
    }

    private static func read(_ text: [UInt8]) throws(ValidationError) -> ValidationRule {
        try checkSize(text)
        guard String(validating: text, as: UTF8.self) != nil else {
            throw ValidationError("the rule is not valid UTF-8; convert it to UTF-8")
        }
        do { try UntrustedText.decode(text) } catch {
            throw ValidationError("the rule has \(error)")
        }
        let first = text.drop(while: isSpace).prefix { !isSpace($0) }
        let isExact = first.elementsEqual(exactWord.utf8)
        var rule = try read(text, from: isExact ? first.endIndex : 0)
        rule.isExact = isExact
        return rule
    }

    private static func isSpace(_ byte: UInt8) -> Bool {
        byte == 0x20 || byte == 0x0a || byte == 0x0d || byte == 0x09
    }

    private static func read(_ text: [UInt8], from offset: Int) throws(ValidationError)
        -> ValidationRule
    {
        let start = text[offset...].firstIndex { !isSpace($0) } ?? text.count
        // Find the end in the original bytes, because decoding invalid UTF-8 changes the length.
        var place = text[start...].firstIndex(where: isSpace) ?? text.count
        let word = String(decoding: text[start..<place], as: UTF8.self)
        while place < text.count, isSpace(text[place]) { place += 1 }
        let argument = text[place...]
        switch word {
        case "json": return ValidationRule(kind: try plain(.json, word, argument))
        case "yaml": return ValidationRule(kind: try plain(.yaml, word, argument))
        case "properties": return ValidationRule(kind: try plain(.properties, word, argument))
        case "env": return ValidationRule(kind: try plain(.env, word, argument))
        case "boolean": return ValidationRule(kind: try plain(.boolean, word, argument))
        case "duration": return ValidationRule(kind: try plain(.duration, word, argument))
        case "url": return ValidationRule(kind: try plain(.url, word, argument))
        case "integer": return ValidationRule(kind: .integer(try bounds(argument, isWhole: true)))
        case "number": return ValidationRule(kind: .number(try bounds(argument, isWhole: false)))
        case "one-of": return ValidationRule(kind: .choice(try choices(argument, in: text)))
        case "pattern":
            guard !argument.isEmpty else {
                throw ValidationError(
                    "expected a regular expression, as in pattern ^v[0-9]+$", at: place)
            }
            // A file or an editor may have added a trailing newline.
            let end = argument.lastIndex { $0 != 0x0a && $0 != 0x0d } ?? place
            return try ValidationRule(pattern: Array(argument[...end]), at: place)
        case "schema", "yaml-schema":
            guard !argument.isEmpty else {
                throw ValidationError(
                    "expected a JSON Schema, as in \(word) {\"type\": \"object\"}", at: place)
            }
            let schema = try json(argument, in: text).addingPathToErrors {
                (node) throws(ValidationError) in
                try SchemaReader.read(node, in: text)
            }
            return ValidationRule(kind: word == "schema" ? .schema(schema) : .yamlSchema(schema))
        default: throw unknown(word, at: start)
        }
    }

    private static func checkSize(_ text: [UInt8]) throws(ValidationError) {
        guard text.count <= ValidationLimits.ruleBytes else {
            throw ValidationError(
                "the rule has \(text.count) bytes; the maximum is \(ValidationLimits.ruleBytes)")
        }
    }

    private init(pattern: [UInt8], at offset: Int) throws(ValidationError) {
        var instructionsLeft = ValidationLimits.patternInstructions
        kind = .pattern(try Pattern(pattern, at: offset, instructionsLeft: &instructionsLeft))
    }

    private static func unknown(_ word: String, at offset: Int) -> ValidationError {
        if let meant = foreignTypeNames[word.lowercased()]
            ?? MessageText.nearest(word, among: typeNames)
        {
            return ValidationError(
                "unknown rule type \(MessageText.quoted(word.utf8)); write \(meant)", at: offset)
        }
        let what =
            word.isEmpty
            ? "the rule is empty" : "unknown rule type \(MessageText.quoted(word.utf8))"
        return ValidationError(
            "\(what); write \(typeNames.dropLast().joined(separator: ", ")) or \(typeNames[typeNames.count - 1])",
            at: offset)
    }

    /// Checks that a rule type without an argument has none.
    private static func plain(
        _ kind: Kind, _ word: String, _ argument: ArraySlice<UInt8>
    ) throws(ValidationError) -> Kind {
        guard argument.isEmpty else {
            throw ValidationError("\(word) takes no argument", at: argument.startIndex)
        }
        return kind
    }

    /// Parses the JSON at the end of a rule, keeping its positions relative to the whole rule.
    private static func json(
        _ argument: ArraySlice<UInt8>, in text: [UInt8]
    ) throws(ValidationError) -> JSONNode {
        let before = text[..<argument.startIndex].map { $0 == 0x0a ? $0 : 0x20 }
        let root: JSONNode = try .read(before + argument)
        // Decodes each string, because escapes hide its text from the check of the whole rule.
        do { _ = try YAMLNode.parseJSON(Array(argument), maxDepth: .max) } catch {
            throw ValidationError(error.reason)
        }
        return root
    }

    // MARK: - Arguments

    /// Parses `1..10`, `1..` or `..10`. An empty argument allows any number.
    private static func bounds(
        _ argument: ArraySlice<UInt8>, isWhole: Bool
    ) throws(ValidationError) -> NumberBounds {
        let text = String(decoding: argument, as: UTF8.self).trimmingSuffix { $0.isWhitespace }
        guard !text.isEmpty else { return NumberBounds() }
        let ends = text.split(separator: "..", maxSplits: 1, omittingEmptySubsequences: false)
        guard ends.count == 2, ends != ["", ""] else {
            throw ValidationError(
                "expected a range such as 1..10, 1.. or ..10", at: argument.startIndex)
        }
        func bound(_ text: Substring, at offset: Int) throws(ValidationError) -> NumberBounds.Bound?
        {
            guard !text.isEmpty else { return nil }
            return try self.bound(String(text), isWhole: isWhole, at: offset)
        }
        let start = argument.startIndex
        return try ordered(
            NumberBounds(
                minimum: try bound(ends[0], at: start),
                maximum: try bound(ends[1], at: start + ends[0].utf8.count + 2)), at: start)
    }

    private static func bound(
        _ text: String, isWhole: Bool, at offset: Int
    ) throws(ValidationError) -> NumberBounds.Bound {
        guard let bound = NumberBounds.Bound(text), !isWhole || Int64(text) != nil else {
            throw ValidationError(
                isWhole
                    ? "a bound must be a 64-bit integer, such as 10 or -3"
                    : "a bound must be a number, such as 10, -0.5 or 1e6", at: offset)
        }
        return bound
    }

    private static func ordered(_ bounds: NumberBounds, at offset: Int) throws(ValidationError)
        -> NumberBounds
    {
        if let least = bounds.minimum, let most = bounds.maximum, most.number < least.number {
            throw ValidationError("the range is empty; put the lower bound first", at: offset)
        }
        return bounds
    }

    /// Parses `red,green`, or `["a,b", ""]` for values with commas or surrounding spaces.
    private static func choices(
        _ argument: ArraySlice<UInt8>, in text: [UInt8]
    ) throws(ValidationError) -> [String] {
        if argument.first == UInt8(ascii: "[") { return try choices(try json(argument, in: text)) }
        var choices: [String] = []
        for piece in argument.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
        {
            let choice = String(decoding: piece, as: UTF8.self).trimming { $0.isWhitespace }
            guard !choice.isEmpty else {
                throw ValidationError(
                    "a value is missing; write one-of red,green, or one-of [\"\", \"a,b\"] if a "
                        + "value is empty or contains a comma", at: piece.startIndex)
            }
            choices.append(choice)
        }
        return choices
    }

    private static func choices(_ node: JSONNode) throws(ValidationError) -> [String] {
        let elements = try node.elements()
        guard !elements.isEmpty else { throw node.expected("at least one string") }
        return try elements.map { (element) throws(ValidationError) in
            String(decoding: try element.string(), as: UTF8.self)
        }
    }

    // MARK: - Formatting

    /// The rule's text, in the form that `init(_:)` parses.
    public var text: String { isExact ? "\(Self.exactWord) \(kindText)" : kindText }

    private var kindText: String {
        switch kind {
        case .json: return "json"
        case .yaml: return "yaml"
        case .properties: return "properties"
        case .env: return "env"
        case .yamlSchema(let schema):
            return "yaml-schema \(String(decoding: schema.text, as: UTF8.self))"
        case .boolean: return "boolean"
        case .duration: return "duration"
        case .url: return "url"
        case .integer(let bounds): return "integer" + Self.text(bounds)
        case .number(let bounds): return "number" + Self.text(bounds)
        case .choice(let choices):
            let isPlain = choices.allSatisfy { choice in
                !choice.isEmpty && !choice.utf8.contains(UInt8(ascii: ","))
                    && choice.utf8.elementsEqual(choice.trimming { $0.isWhitespace }.utf8)
            }
            return isPlain && choices.first?.hasPrefix("[") == false
                ? "one-of " + choices.joined(separator: ",")
                : "one-of " + JSON.array(choices.map(JSON.string)).text
        case .pattern(let pattern): return "pattern \(pattern.text)"
        case .schema(let schema): return "schema \(String(decoding: schema.text, as: UTF8.self))"
        }
    }

    private static func text(_ bounds: NumberBounds) -> String {
        guard bounds.minimum != nil || bounds.maximum != nil else { return "" }
        return " \(bounds.minimum?.text ?? "")..\(bounds.maximum?.text ?? "")"
    }
}

extension StringProtocol {
    fileprivate func trimmingSuffix(while isSpare: (Character) -> Bool) -> SubSequence {
        self[..<(lastIndex { !isSpare($0) }.map(index(after:)) ?? startIndex)]
    }

    fileprivate func trimming(while isSpare: (Character) -> Bool) -> String {
        String(drop(while: isSpare).trimmingSuffix(while: isSpare))
    }
}
