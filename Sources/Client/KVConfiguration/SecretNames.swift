/// The names of secret values. Each name also covers everything below it.
struct SecretNames: Sendable {
    private let names: [[Substring]]

    /// Accepts setting names (`db.password`) and key paths (`db/password`). The empty name covers
    /// all values.
    init(_ names: [String]) {
        self.names = names.map(Self.parts)
    }

    /// Whether the value with this name is secret.
    func cover(_ name: String) -> Bool {
        guard !names.isEmpty else { return false }
        let name = Self.parts(name)
        return names.contains { name.starts(with: $0) }
    }

    /// Whether a variable of a `.env` file is secret: `db.password` covers `DB_PASSWORD`.
    func cover(variable: String, in directory: String) -> Bool {
        let directory = Self.parts(directory)
        return names.contains { name in
            name.starts(with: directory)
                && (variable.uppercased() + "_").hasPrefix(
                    StoredDocument.variable(name.dropFirst(directory.count)) + "_")
        }
    }

    /// Whether a document with this name can contain secrets.
    func reachBelow(_ name: String) -> Bool {
        guard !names.isEmpty else { return false }
        let name = Self.parts(name)
        return names.contains { $0.starts(with: name) }
    }

    private static func parts(_ name: String) -> [Substring] {
        name.split { $0 == "." || $0 == "/" }
    }
}
