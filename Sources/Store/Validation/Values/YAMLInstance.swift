import MartletConfigDocuments
import MartletJSONCoding
import MartletYAMLParsing

/// Checks YAML against a JSON Schema. Scalars are typed by the core schema of YAML 1.2, so `on`
/// and `no` are strings.
struct YAMLInstance {
    private static let tagPrefix: String = "tag:yaml.org,2002:"

    /// Nodes get the ranges that they would roughly have in a JSON text. Paths and step counts
    /// derive from those.
    private var offset: Int = 0
    /// The position in the YAML text of the node at each offset.
    private var places: [(offset: Int32, line: Int32, column: Int32)] = []

    /// Validates every document against the schema. A text without any document is null.
    static func check(_ value: [UInt8], _ schema: Schema) -> InvalidValueError? {
        var instance = YAMLInstance()
        var roots: [JSONNode] = []
        do throws(DocumentError) {
            for document in try DocumentReader.yamlDocuments(
                value, maxNodes: ValidationLimits.nodes)
            {
                roots.append(try instance.convert(document, at: document))
            }
        } catch {
            return InvalidValueError(error)
        }
        if roots.isEmpty { roots = [JSONNode(content: .null, range: 0..<1)] }
        guard let failure = SchemaValidator.firstError(in: roots, schema) else { return nil }
        let (_, line, column) = instance.places.first { $0.offset == failure.offset } ?? (0, 1, 1)
        return InvalidValueError(
            position: TextPosition(line: Int(line), column: Int(column), path: failure.path),
            reason: failure.reason
        )
    }

    /// Converts a YAML node to JSON.
    ///
    /// - Parameter place: The node whose position is reported in errors.
    private mutating func convert(_ node: YAMLNode, at place: YAMLNode) throws(DocumentError)
        -> JSONNode
    {
        let start = offset
        places.append((Int32(start), Int32(place.line), Int32(place.column)))
        offset += 2 + (node.text?.utf8.count ?? 0)
        guard offset <= ValidationLimits.expandedBytes else {
            throw DocumentError(line: place.line, "aliases expand to too many values; use fewer")
        }
        let content: JSONNode.Content
        switch node.content {
        case .scalar(let text, let isPlain, let tag):
            content = try Self.scalar(text, isPlain: isPlain, tag: tag, line: node.line)
        case .sequence(let nodes):
            var elements: [JSONNode] = []
            elements.reserveCapacity(nodes.count)
            for node in nodes { elements.append(try convert(node, at: node)) }
            content = .array(elements)
        case .mapping(let entries): content = .object(try object(entries))
        }
        return JSONNode(content: content, range: start..<offset)
    }

    private mutating func object(_ entries: [YAMLNode.Entry]) throws(DocumentError)
        -> JSONNode.Object
    {
        // If merged entries have the same name, the last one takes precedence.
        let names = try entries.map { (entry) throws(DocumentError) in Array(try entry.name().utf8)
        }
        let lastIndex: [[UInt8]: Int]? =
            entries.contains { $0.isMerged || $0.key.isMergeKey }
            ? Dictionary(zip(names, names.indices), uniquingKeysWith: { $1 }) : nil
        var object = JSONNode.Object()
        for (index, entry) in entries.enumerated() where lastIndex?[names[index]] ?? index == index
        {
            offset += names[index].count
            // A block collection begins on the line after its key.
            let place = entry.value.text == nil ? entry.key : entry.value
            object.append(names[index], try convert(entry.value, at: place))
        }
        return object
    }

    // MARK: - Scalars

    private static func scalar(_ text: String, isPlain: Bool, tag: String?, line: Int)
        throws(DocumentError) -> JSONNode.Content
    {
        let isTyped =
            tag.map { ["null", "bool", "int", "float"].map { tagPrefix + $0 }.contains($0) }
        guard isTyped ?? isPlain else { return .string(Array(text.utf8)) }
        switch text {
        case "", "~", "null", "Null", "NULL": return .null
        case "true", "True", "TRUE": return .bool(true)
        case "false", "False", "FALSE": return .bool(false)
        default: break
        }
        if let literal = try number(text, line: line) { return .number(Array(literal.utf8)[...]) }
        guard isTyped == nil else {
            throw DocumentError(
                line: line, "the value does not have its tag's type; remove the tag")
        }
        return .string(Array(text.utf8))
    }

    /// Returns the JSON literal for a YAML number, or nil if the text is not a number.
    private static func number(_ text: String, line: Int) throws(DocumentError) -> String? {
        // The signs, the point and the digits are all in this range.
        guard let first = text.utf8.first, UInt8(ascii: "+")...UInt8(ascii: "9") ~= first else {
            return nil
        }
        let outOfRange = DocumentError(
            line: line, "JSON Schema cannot represent this number; quote it")
        for (prefix, radix) in [("0x", 16), ("0o", 8)] where text.hasPrefix(prefix) {
            let digits = text.dropFirst(2)
            guard !digits.isEmpty, digits.allSatisfy({ Int(String($0), radix: radix) != nil })
            else {
                return nil
            }
            guard let value = UInt64(digits, radix: radix) else { throw outOfRange }
            return String(value)
        }
        var rest = text.utf8[...]
        func take(oneOf characters: String) -> Bool {
            guard let first = rest.first, characters.utf8.contains(first) else { return false }
            rest = rest.dropFirst()
            return true
        }
        func digits() -> String {
            let digits = rest.prefix { 0x30...0x39 ~= $0 }
            rest = rest[digits.endIndex...]
            return String(decoding: digits, as: UTF8.self)
        }
        let sign = take(oneOf: "+-") && text.hasPrefix("-") ? "-" : ""
        let specials = [".inf", ".Inf", ".INF", ".nan", ".NaN", ".NAN"]
        if rest.first == UInt8(ascii: "."), specials.contains(String(Substring(rest))) {
            throw outOfRange
        }
        let whole = digits()
        let fraction: String? = take(oneOf: ".") ? digits() : nil
        guard !whole.isEmpty || fraction?.isEmpty == false else { return nil }
        let exponent = String(decoding: rest, as: UTF8.self)
        if take(oneOf: "eE") {
            _ = take(oneOf: "+-")
            guard !digits().isEmpty else { return nil }
        }
        guard rest.isEmpty else { return nil }
        let significant = whole.drop { $0 == "0" }
        return sign + (significant.isEmpty ? "0" : String(significant))
            + (fraction.map { $0.isEmpty ? ".0" : ".\($0)" } ?? "") + exponent
    }
}
