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
        var result: [UInt8] = []
        result.reserveCapacity(path.count)
        if isRooted { result.append(slash) }
        let root: Int = result.count
        // The segments before this index are `..`, which no later one removes.
        var kept: Int = root
        var rest: ArraySlice<UInt8> = path[...]
        while !rest.isEmpty {
            let part: ArraySlice<UInt8> = rest.prefix { $0 != slash }
            rest = rest.dropFirst(part.count + 1)
            let isDots: Bool = part.count <= 2 && part.allSatisfy { $0 == UInt8(ascii: ".") }
            if isDots, part.count == 2, result.count > kept {
                result.removeSubrange(max(result.lastIndex(of: slash) ?? 0, kept)...)
            } else if !isDots || part.count == 2 && !isRooted {
                if result.count > root { result.append(slash) }
                result += part
                if isDots { kept = result.count }
            }
        }
        return result.isEmpty ? Array(".".utf8) : result
    }
}
