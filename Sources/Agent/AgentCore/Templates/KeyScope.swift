/// The keys that a template can see. As in confd, `/app` covers that key and those under `/app/`,
/// but not `/apple`. All keys here are relative to the template's prefix.
struct KeyScope {
    private static let slash = UInt8(ascii: "/")

    /// The visible paths, without slashes at either end. An empty path covers everything.
    private let paths: [[UInt8]]

    init(_ keys: [String]) {
        paths = (keys.isEmpty ? ["/"] : keys).map { key in
            var parts: [Substring] = []
            for part in key.split(separator: "/") where part != "." {
                if part == "..", !parts.isEmpty { parts.removeLast() } else { parts.append(part) }
            }
            // confd's Redis backend accepts `/app/*` for `/app`.
            if parts.last == "*" { parts.removeLast() }
            return Array(parts.joined(separator: "/").utf8)
        }
    }

    func contains(_ key: [UInt8]) -> Bool {
        paths.contains { $0.isEmpty || key == $0 || key.starts(with: $0 + [Self.slash]) }
    }

    /// The disjoint prefixes to read, in order, to list what is visible under `prefix`.
    func prefixes(under prefix: [UInt8]) -> [[UInt8]] {
        if contains(prefix) { return [prefix] }
        let inner = Set(paths.filter { $0.starts(with: prefix) })
        return inner.filter { path in !inner.contains { $0 != path && path.starts(with: $0) } }
            .sorted { $0.lexicographicallyPrecedes($1) }
    }
}
