/// Measures a YAML text without building its tree.
package enum YAMLSize {
    /// Returns the line on which the text exceeds `limit` nodes, with its aliases expanded. Returns
    /// nil if it does not, or if `YAMLTreeReader` would fail before that.
    package static func line(exceeding limit: Int, in text: [UInt8], maxDepth: Int) -> Int? {
        let parser = YAMLParser(text)
        var count: Int = 0
        var anchors: [String: Int] = [:]
        var open: [(anchor: String?, start: Int)] = []
        while count <= limit {
            guard open.count <= maxDepth, let event = try? parser.next() else { return nil }
            switch event {
            case .scalar(_, _, let anchor, _):
                if let anchor { anchors[anchor] = nil }
                count += 1
            case .alias(let name): count += anchors[name] ?? 1
            case .startOfList(let anchor), .startOfMap(let anchor):
                open.append((anchor, count))
                count += 1
            case .end:
                guard let (anchor, start) = open.popLast() else { return nil }
                if let anchor { anchors[anchor] = count - start }
            case .startOfDocument, .other: break
            }
        }
        return parser.line
    }
}
