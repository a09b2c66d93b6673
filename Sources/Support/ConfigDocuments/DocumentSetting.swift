/// A scalar of a document, with the path that leads to it.
package struct DocumentSetting: Equatable, Sendable {
    /// The path in the notation of `.properties` files: `server.port`, `servers[0].host`.
    package let name: String
    /// Empty for null.
    package let value: String
    /// The 1-based line.
    package let line: Int
}

extension DocumentNode {
    /// The limit on the total size of all setting names. Each name repeats those of its ancestors.
    package static let maxSettingNameBytes: Int = 16 << 20

    /// Flattens the document, in source order. Empty lists and maps yield nothing.
    package func settings() -> [DocumentSetting] {
        var settings: [DocumentSetting] = []
        func visit(_ node: DocumentNode, _ name: String) {
            switch node.content {
            case .null: settings.append(DocumentSetting(name: name, value: "", line: node.line))
            case .text(let text):
                settings.append(DocumentSetting(name: name, value: text, line: node.line))
            case .list(let elements):
                for (index, element) in elements.enumerated() {
                    visit(element, "\(name)[\(index)]")
                }
            case .map(let members):
                for member in members {
                    visit(member.value, name.isEmpty ? member.name : "\(name).\(member.name)")
                }
            }
        }
        visit(self, "")
        return settings
    }

    /// The map without the matching leaves. A leaf is a scalar, null or a whole list, and the
    /// closure receives its name as in `DocumentSetting`.
    package func removingLeaves(where isRemoved: (String, DocumentNode) -> Bool) -> DocumentNode {
        func visit(_ node: DocumentNode, _ name: String) -> DocumentNode? {
            guard case .map(let members) = node.content else {
                return isRemoved(name, node) ? nil : node
            }
            let remaining: [Member] = members.compactMap { member in
                visit(member.value, name.isEmpty ? member.name : "\(name).\(member.name)")
                    .map { Member(name: member.name, value: $0) }
            }
            return DocumentNode(content: .map(remaining), line: node.line)
        }
        return visit(self, "") ?? self
    }

    /// The names of the outermost lists, including empty ones.
    package var listNames: Set<String> {
        var names: Set<String> = []
        _ = removingLeaves { name, leaf in
            let list: String = SettingName.list(containing: name)
            if case .list = leaf.content { names.insert(list) }
            if list != name { names.insert(list) }
            return true
        }
        return names
    }

    /// Throws if flattening would exceed `maxSettingNameBytes`.
    func checkNameBytes() throws(DocumentError) {
        var total: Int = 0
        func visit(_ node: DocumentNode, nameBytes: Int) throws(DocumentError) {
            total += nameBytes
            guard total <= Self.maxSettingNameBytes else {
                throw DocumentError(
                    line: node.line,
                    "the settings' names exceed \(Self.maxSettingNameBytes) bytes; split the file")
            }
            switch node.content {
            case .null, .text: break
            case .list(let elements):
                for element in elements { try visit(element, nameBytes: nameBytes + 3) }
            case .map(let members):
                for member in members {
                    try visit(member.value, nameBytes: nameBytes + member.name.utf8.count + 1)
                }
            }
        }
        try visit(self, nameBytes: 0)
    }
}
