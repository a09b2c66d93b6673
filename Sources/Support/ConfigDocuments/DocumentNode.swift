import MartletYAMLParsing

/// A value in a configuration file of any format. Scalars are kept as the strings that were
/// written.
package struct DocumentNode: Hashable, Sendable {
    package enum Content: Hashable, Sendable {
        case null
        case text(String)
        case list([DocumentNode])
        case map([Member])
    }

    /// One pair of a map.
    package struct Member: Hashable, Sendable {
        package let name: String
        package let value: DocumentNode

        package init(name: String, value: DocumentNode) {
            self.name = name
            self.value = value
        }
    }

    package let content: Content
    /// The 1-based line.
    package let line: Int

    package init(content: Content, line: Int) {
        self.content = content
        self.line = line
    }
}

extension DocumentNode.Member {
    init(name: String, text: String, line: Int) {
        self.init(name: name, value: DocumentNode(content: .text(text), line: line))
    }
}

extension DocumentNode {
    /// A map in which the last of several members with one name takes precedence.
    init(members: [Member], line: Int) {
        var names: Set<[UInt8]> = []
        let unique = members.reversed().filter { names.insert(Array($0.name.utf8)).inserted }
        self.init(content: .map(unique.reversed()), line: line)
    }

    /// Converts a YAML or JSON tree.
    package init(_ node: YAMLNode) throws(DocumentError) {
        switch node.content {
        case .scalar(let text, _, _):
            self.init(content: node.isNull ? .null : .text(text), line: node.line)
        case .sequence(let elements):
            self.init(content: .list(try elements.map(DocumentNode.init)), line: node.line)
        case .mapping(let entries):
            let members = try entries.map { (entry) throws(DocumentError) in
                Member(name: try entry.name(), value: try DocumentNode(entry.value))
            }
            self.init(members: members, line: node.line)
        }
    }
}

extension YAMLNode.Entry {
    /// The key, which must be a scalar.
    package func name() throws(DocumentError) -> String {
        guard let name = key.text else {
            throw DocumentError(line: key.line, "a key is a list or a map; quote it")
        }
        return name
    }
}
