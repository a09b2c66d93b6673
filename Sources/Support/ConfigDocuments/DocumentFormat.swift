import MartletTextDecoding

/// The syntax of a configuration file.
package enum DocumentFormat: String, Sendable, CaseIterable {
    case json, yaml, properties, env, toml

    /// Infers the format from the last component of a key or path, such as `application.yml`,
    /// `.env` or `.env.production`.
    package init?(fileName path: some Collection<UInt8>) {
        let components = path.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard let file = components.last else { return nil }
        let name = String(untrusted: file).lowercased()
        let parts = name.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count > 1, let suffix = parts.last else { return nil }
        if let format = DocumentFormat(rawValue: suffix == "yml" ? "yaml" : String(suffix)) {
            self = format
        } else if name.hasPrefix(".env.") {
            self = .env
        } else {
            return nil
        }
    }
}
