import MartletByteCoding
import MartletGoTemplate
import MartletYAMLParsing

/// Converts YAML to template values, using libyaml.
enum YAMLReader {
    /// Parses the first document.
    static func read(_ text: [UInt8], _ meter: Meter) throws(Failure) -> Value {
        var reader = YAMLTreeReader(text, maxDepth: Meter.maxValueDepth)
        let root: YAMLNode?
        do throws(YAMLError) {
            root = try reader.nextDocument()
            try reader.expectEndOfDocument()
        } catch {
            throw failure(error)
        }
        guard let root else { return .null }
        return try value(of: root, meter)
    }

    private static func failure(_ error: YAMLError) -> Failure {
        switch error.kind {
        case .tooDeep: Meter.tooDeep
        case .tooManyNodes, .excessiveAliasing:
            Failure("the YAML's \(public: error.summary); use fewer", isLimit: true)
        case .undefinedAlias(let name):
            Failure("the YAML alias *\(name) has no preceding anchor")
        case .encoding, .syntax, .aliasNotAllowed, .duplicateKey, .secondDocument:
            Failure(
                "invalid YAML: \(public: error.summary) (line \(public: error.line) of the value)")
        }
    }

    private static func value(of node: YAMLNode, _ meter: Meter) throws(Failure) -> Value {
        try meter.spend(1)
        switch node.content {
        case .scalar(let text, let isPlain, let tag):
            // Aliases can repeat a long scalar or tag.
            try meter.spend((text.utf8.count + (tag?.utf8.count ?? 0)) / Meter.bytesPerStep)
            return try scalar(text, isPlain: isPlain, tag: tag)
        case .sequence(let nodes):
            var elements: [Value] = []
            for node in nodes { elements.append(try value(of: node, meter)) }
            return .list(List(elements))
        case .mapping(let entries): return .map(try map(of: entries, meter))
        }
    }

    private static func map(of pairs: [YAMLNode.Entry], _ meter: Meter) throws(Failure) -> Map {
        var entries: [Map.Entry] = []
        for pair in pairs {
            guard !pair.key.isMergeKey else {
                throw Failure("the YAML merge key << needs a map; write <<: *name")
            }
            let key = try Self.value(of: pair.key, meter)
            let value = try Self.value(of: pair.value, meter)
            switch key {
            case .integer(let number, _): entries.append((.integer(number), value))
            case .text(let text): entries.append((.text(text), value))
            case .list, .map: throw Failure("a YAML key is a list or a map; use a scalar")
            default: entries.append((.text(key.written(meter)), value))
            }
        }
        return Map(entries, keys: .any)
    }

    private static func scalar(
        _ text: String, isPlain: Bool, tag: String?
    ) throws(Failure) -> Value {
        switch tag?.replacing("tag:yaml.org,2002:", with: "!!") {
        case nil: return isPlain ? YAMLScalar.value(of: text) : .string(text)
        case "!!float":
            if case .integer(let number, _) = YAMLScalar.value(of: text) {
                return .float(Double(number))
            }
            return YAMLScalar.value(of: text)
        case "!!int", "!!bool", "!!null": return YAMLScalar.value(of: text)
        case "!!binary":
            guard let bytes = Base64.decode(Array(text.utf8)) else {
                throw Failure("a YAML !!binary value is not valid base64")
            }
            return .text(bytes)
        default: return .string(text)
        }
    }
}
