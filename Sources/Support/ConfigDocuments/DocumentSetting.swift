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
    package func settings() throws(DocumentError) -> [DocumentSetting] {
        var settings: [DocumentSetting] = []
        var nameBytes = 0
        func visit(_ node: DocumentNode, _ name: String) throws(DocumentError) {
            nameBytes += name.utf8.count
            guard nameBytes <= Self.maxSettingNameBytes else {
                throw DocumentError(
                    line: node.line,
                    "the settings' names exceed \(Self.maxSettingNameBytes) bytes; split the file")
            }
            switch node.content {
            case .null: settings.append(DocumentSetting(name: name, value: "", line: node.line))
            case .text(let text):
                settings.append(DocumentSetting(name: name, value: text, line: node.line))
            case .list(let elements):
                for (index, element) in elements.enumerated() {
                    try visit(element, "\(name)[\(index)]")
                }
            case .map(let members):
                for member in members {
                    try visit(member.value, name.isEmpty ? member.name : "\(name).\(member.name)")
                }
            }
        }
        try visit(self, "")
        return settings
    }
}
