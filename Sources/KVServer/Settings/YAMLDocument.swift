import MartletYAMLParsing

/// A YAML settings file, parsed with libyaml: a mapping whose values are strings, lists of strings,
/// or mappings of those.
struct YAMLDocument {
    /// The value of a key.
    indirect enum Node {
        /// A missing value or `null`.
        case empty
        case text(String)
        case list([String])
        case mapping([Entry])
    }

    struct Entry {
        var key: String
        /// The key's line number, starting at 1.
        var line: Int
        var value: Node
    }

    typealias Failure = YAMLFileError

    private(set) var entries: [Entry] = []

    /// Parses a file.
    init(_ bytes: [UInt8]) throws(Failure) {
        guard bytes.contains(where: { $0 > 0x20 }) else {
            throw Failure(
                cause: "the file is empty", remedy: "add settings to it, or omit --config-file")
        }
        let settings = try YAMLFile.read(
            bytes, mode: .rejectAliases,
            secondDocumentRemedy: "put all settings into the first document, and remove the ---",
            convert: Self.settings)
        entries = settings ?? []
    }

    private static func settings(in root: YAMLNode) throws(Failure) -> [Entry] {
        switch root.content {
        case .mapping(let pairs): return try mapping(pairs, depth: 0)
        case .scalar where root.isNull: return []
        case .scalar(let text, _, _):
            throw Failure(
                line: root.line, cause: "\"\(Self.start(of: text))\" is not a setting",
                remedy: "write settings as `name: value`, with a space after the colon")
        case .sequence:
            throw Failure(
                line: root.line, cause: "the file holds a list instead of settings",
                remedy: "write settings as `name: value`, without leading dashes")
        }
    }

    private static func start(of text: String) -> String {
        let line = text.prefix { !$0.isNewline }
        return line.count > 40 ? line.prefix(40) + "…" : String(line)
    }

    private static func mapping(_ pairs: [YAMLNode.Entry], depth: Int) throws(Failure) -> [Entry] {
        var entries: [Entry] = []
        for pair in pairs {
            let line = pair.key.line
            guard let key = pair.key.text else {
                throw Failure(
                    line: line, cause: "the setting's name is missing",
                    remedy: "write settings as `name: value`")
            }
            if let earlier = entries.first(where: { $0.key == key }) {
                throw Failure(
                    line: line, cause: "\(key) is already set in line \(earlier.line)",
                    remedy: "remove one of them")
            }
            let value = try value(of: key, pair.value, depth: depth)
            entries.append(Entry(key: key, line: line, value: value))
        }
        return entries
    }

    private static func value(of key: String, _ node: YAMLNode, depth: Int) throws(Failure) -> Node
    {
        switch node.content {
        case .scalar(let text, _, _): return node.isNull ? .empty : .text(text)
        case .mapping(let pairs):
            guard depth == 0 else { throw tooDeep(key, line: node.line) }
            return .mapping(try mapping(pairs, depth: depth + 1))
        case .sequence(let elements):
            if let nested = elements.first(where: { $0.text == nil }) {
                throw tooDeep(key, line: nested.line)
            }
            return .list(elements.compactMap(\.text))
        }
    }

    private static func tooDeep(_ key: String, line: Int) -> Failure {
        Failure(
            line: line, cause: "\(key) has a nested value",
            remedy:
                "use a single value or a list in brackets; strings with a colon and a space "
                + "need quotes")
    }
}
