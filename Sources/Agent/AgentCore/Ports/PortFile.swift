/// A file of TCP proxy definitions: a `ports` list, or a single definition at the top level.
package enum PortFile {
    /// The supported file extensions.
    package static let endings = [".json", ".yaml", ".yml"]

    /// Parses a file.
    package static func read(_ bytes: [UInt8]) -> ReadFile<PortDefinition> {
        var content = ReadFile<PortDefinition>()
        do throws(FileFault) {
            for node in try ports(in: FileNode.read(bytes)) {
                do throws(FileFault) {
                    var port = try FileObject(node, "a proxy")
                    content.items.append(try PortDefinition(&port))
                } catch {
                    content.faults.append(error)
                }
            }
        } catch {
            content.faults.append(error)
        }
        return content
    }

    private static func ports(in root: FileNode) throws(FileFault) -> [FileNode] {
        guard case .object(let members) = root.value,
            members.contains(where: { $0.name == "ports" })
        else { return [root] }
        var file = try FileObject(root, "the file")
        let ports = file.elements("ports")
        try file.finish()
        return ports
    }
}
