import MartletConfigDocuments
import MartletJSONCoding

/// The text of configuration files without their secrets, for the cache file.
extension SecretNames {
    /// - Parameters:
    ///   - sections: the file's content.
    ///   - format: its syntax, which the result has too.
    ///   - directory: the path that its settings are relative to.
    func redact(_ sections: [DocumentNode], _ format: DocumentFormat, in directory: String)
        -> String
    {
        let documents: [DocumentNode] = sections.map { section in
            section.removingLeaves { name, node in
                format == .env
                    ? cover(variable: name, in: directory) : covers(name, node, in: directory)
            }
        }
        switch format {
        case .json, .yaml: return documents.map { Self.json($0).text }.joined(separator: "\n---\n")
        case .toml: return documents.flatMap(Self.tomlAssignments).joined(separator: "\n")
        case .properties:
            return documents.map { document in
                document.settings().map {
                    "\(Self.escapedForProperties($0.name))=\(Self.escapedForProperties($0.value))\n"
                }.joined()
            }.joined(separator: "#---\n")
        case .env:
            return documents.flatMap { $0.settings() }
                .map { "\($0.name)=\"\(Self.escapedForDotenv($0.value))\"\n" }.joined()
        }
    }

    /// A list of maps is treated as secret. No configuration type can represent it anyway.
    private func covers(_ name: String, _ leaf: DocumentNode, in directory: String) -> Bool {
        reachBelow("\(directory).\(name)") || StoredDocument(leaf) == .mixedList
    }

    private static func json(_ node: DocumentNode) -> JSON {
        switch node.content {
        case .null: .null
        case .text(let text): .string(text)
        case .list(let elements): .array(elements.map(json))
        case .map(let members): .object(members.map { ($0.name, json($0.value)) })
        }
    }

    private static func tomlAssignments(_ node: DocumentNode) -> [String] {
        guard case .map(let members) = node.content else { return [] }
        return members.map { member in
            guard case .map = member.value.content else {
                return "\(JSON.quoted(member.name)) = \(json(member.value).text)"
            }
            let inner: String = tomlAssignments(member.value).joined(separator: ", ")
            return "\(JSON.quoted(member.name)) = {\(inner)}"
        }
    }

    private static func escapedForProperties(_ text: String) -> String {
        text.unicodeScalars.map { scalar in
            guard scalar.value <= 0x20 || "\\=:#!\u{feff}".unicodeScalars.contains(scalar) else {
                return String(scalar)
            }
            return "\\u" + String(0x10000 + scalar.value, radix: 16).dropFirst()
        }.joined()
    }

    private static func escapedForDotenv(_ text: String) -> String {
        text.unicodeScalars.map { scalar in
            if scalar == "\r" { return "\\r" }
            return "\\\"$".unicodeScalars.contains(scalar) ? "\\\(scalar)" : String(scalar)
        }.joined()
    }
}
