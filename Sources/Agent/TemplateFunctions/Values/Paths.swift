/// The functions of Go's `path` package, for keys and file paths.
enum Paths {
    private static let slash = UInt8(ascii: "/")

    /// The last segment; `/` for a path of only slashes, and `.` for an empty path.
    static func base(_ path: [UInt8]) -> [UInt8] {
        guard !path.isEmpty else { return [UInt8(ascii: ".")] }
        guard let end = path.lastIndex(where: { $0 != slash }) else { return [slash] }
        let start = path[...end].lastIndex(of: slash).map { $0 + 1 } ?? 0
        return Array(path[start...end])
    }

    /// All but the last segment.
    static func directory(_ path: [UInt8]) -> [UInt8] {
        clean(Array(path[..<(path.lastIndex(of: slash).map { $0 + 1 } ?? 0)]))
    }

    /// The extension, from the last dot of the last segment.
    static func suffix(_ path: [UInt8]) -> [UInt8] {
        let start = path.lastIndex(of: slash).map { $0 + 1 } ?? 0
        return path[start...].lastIndex(of: UInt8(ascii: ".")).map { Array(path[$0...]) } ?? []
    }

    /// The shortest equivalent path, as `path.Clean` returns it.
    static func clean(_ path: [UInt8]) -> [UInt8] {
        let isRooted = path.first == slash
        let up = Array("..".utf8)
        var parts: [[UInt8]] = []
        for part in path.split(separator: slash).map(Array.init) where part != Array(".".utf8) {
            if part != up {
                parts.append(part)
            } else if let last = parts.last, last != up {
                parts.removeLast()
            } else if !isRooted {
                parts.append(part)
            }
        }
        let joined = Array(parts.joined(separator: [slash]))
        if isRooted { return [slash] + joined }
        return joined.isEmpty ? Array(".".utf8) : joined
    }
}
