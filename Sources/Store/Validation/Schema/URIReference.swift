/// Resolves the values of `$id` and `$ref` (RFC 3986, section 5.2).
enum URIReference {
    private static let slash = UInt8(ascii: "/")

    /// Splits at `#`. The fragment is empty if there is none.
    static func split(_ reference: [UInt8]) -> (resource: [UInt8], fragment: [UInt8]) {
        let resource = reference.prefix { $0 != UInt8(ascii: "#") }
        return (Array(resource), Array(reference.dropFirst(resource.count + 1)))
    }

    /// Resolves a reference against a base URI. Neither may have a fragment.
    static func resolve(_ reference: [UInt8], against base: [UInt8]) -> [UInt8] {
        guard !reference.isEmpty else { return base }
        guard scheme(of: reference).isEmpty else { return reference }
        let scheme = scheme(of: base)
        guard !reference.starts(with: [slash, slash]) else { return scheme + reference }
        var path = base[scheme.endIndex...].prefix { $0 != UInt8(ascii: "?") }
        if path.starts(with: [slash, slash]) { path = path.dropFirst(2).drop { $0 != slash } }
        let origin = base[..<path.startIndex]
        guard reference.first != UInt8(ascii: "?") else { return origin + path + reference }
        guard reference.first != slash else { return origin + withoutDotSegments(reference) }
        let hasAuthority = origin.count > scheme.count
        let directory =
            path.lastIndex(of: slash).map { path[...$0] } ?? (hasAuthority ? [slash] : [])
        return origin + withoutDotSegments(directory + reference)
    }

    /// Returns the scheme with its colon; empty for a relative reference.
    private static func scheme(of uri: [UInt8]) -> ArraySlice<UInt8> {
        guard let end = uri.firstIndex(where: ":/?".utf8.contains), uri[end] == UInt8(ascii: ":")
        else { return uri[..<0] }
        return uri[...end]
    }

    private static func withoutDotSegments(_ path: [UInt8]) -> [UInt8] {
        var segments: [ArraySlice<UInt8>] = []
        for segment in path.split(separator: slash, omittingEmptySubsequences: false) {
            if segment.elementsEqual("..".utf8) {
                if segments != [[]] { _ = segments.popLast() }
            } else if !segment.elementsEqual(".".utf8) {
                segments.append(segment)
            }
        }
        return Array(segments.joined(separator: [slash]))
    }
}
