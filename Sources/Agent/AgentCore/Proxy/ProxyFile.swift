import MartletConfigDocuments

/// A file of TCP proxy definitions: a `ports` list, or a single definition at the top level.
package enum ProxyFile {
    /// The supported file extensions.
    package static let extensions = [".json", ".yaml", ".yml"]

    /// Parses a file.
    package static func read(_ bytes: [UInt8]) -> ParsedFile<ProxyDefinition> {
        var content = ParsedFile<ProxyDefinition>()
        do throws(DefinitionError) {
            for node in try ports(in: DocumentNode.definitions(bytes)) {
                do throws(DefinitionError) {
                    var port = try FileObject(node, "a proxy")
                    content.items.append(try ProxyDefinition(&port))
                } catch {
                    content.errors.append(error)
                }
            }
        } catch {
            content.errors.append(error)
        }
        return content
    }

    private static func ports(in root: DocumentNode) throws(DefinitionError) -> [DocumentNode] {
        guard case .map(let members) = root.content,
            members.contains(where: { $0.name == "ports" })
        else { return [root] }
        var file = try FileObject(root, "the file")
        let ports = file.elements("ports")
        try file.finish()
        return ports
    }
}
