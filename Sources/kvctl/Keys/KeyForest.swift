/// Sorted keys, printed as a tree or as nested JSON. They share one buffer, so millions need little
/// more memory than their bytes.
struct KeyForest {
    private static let slash = UInt8(ascii: "/")

    private var bytes: [UInt8] = []
    /// The end offset of each key in `bytes`.
    private var ends: [Int] = []

    var count: Int { ends.count }

    /// Appends the next key, without the common prefix.
    mutating func add(_ key: some Sequence<UInt8>) {
        bytes += key
        ends.append(bytes.count)
    }

    /// A node of the tree: a key, or a directory with its range of keys.
    private struct Entry {
        let name: ArraySlice<UInt8>
        let keys: Range<Int>
        let isDirectory: Bool
    }

    private func key(_ index: Int) -> ArraySlice<UInt8> {
        bytes[(index == 0 ? 0 : ends[index - 1])..<ends[index]]
    }

    /// The node that starts at the first of these keys, after skipping `depth` bytes of each.
    private func entry(_ keys: Range<Int>, depth: Int) -> Entry {
        let rest = key(keys.lowerBound).dropFirst(depth)
        guard let slash = rest.firstIndex(of: Self.slash) else {
            return Entry(name: rest, keys: keys.prefix(1), isDirectory: false)
        }
        let name = rest[...slash]
        // A directory's keys are contiguous, so binary search finds its end.
        var inside = keys.lowerBound
        var outside = keys.upperBound
        while outside - inside > 1 {
            let middle = inside + (outside - inside) / 2
            if key(middle).dropFirst(depth).starts(with: name) {
                inside = middle
            } else {
                outside = middle
            }
        }
        return Entry(name: name, keys: keys.lowerBound..<outside, isDirectory: true)
    }

    private enum Step {
        case entry(Entry, isLast: Bool)
        /// The end of the innermost open directory.
        case end(isLast: Bool)
    }

    /// Depth first, without recursion: a key can have a million segments.
    private func walk(_ visit: (Step) -> Void) {
        var levels: [(rest: Range<Int>, depth: Int)] = [(ends.indices, 0)]
        while let (rest, depth) = levels.popLast() {
            guard !rest.isEmpty else {
                if let outer = levels.last { visit(.end(isLast: outer.rest.isEmpty)) }
                continue
            }
            let entry = entry(rest, depth: depth)
            levels.append((entry.keys.upperBound..<rest.upperBound, depth))
            visit(.entry(entry, isLast: entry.keys.upperBound == rest.upperBound))
            if entry.isDirectory { levels.append((entry.keys, depth + entry.name.count)) }
        }
    }

    func draw(
        to output: inout BufferedOutput, _ text: (ArraySlice<UInt8>, _ isFolder: Bool) -> [UInt8]
    ) {
        func margin(_ isLast: Bool) -> String.UTF8View { (isLast ? "    " : "│   ").utf8 }
        var indent: [UInt8] = []
        walk { step in
            switch step {
            case .entry(let entry, let isLast):
                output.raw(indent)
                output.raw((isLast ? "└── " : "├── ").utf8)
                output.line(text(entry.name, entry.isDirectory))
                if entry.isDirectory { indent += margin(isLast) }
            case .end(let isLast): indent.removeLast(margin(isLast).count)
            }
        }
    }

    /// Writes an array of nodes. Directories have `children`.
    func writeJSON(to output: inout BufferedOutput) {
        output.raw("[".utf8)
        walk { step in
            switch step {
            case .entry(let entry, let isLast):
                let members = JSONObject { Printer.addText("name", entry.name, to: &$0) }.json.text
                if entry.isDirectory {
                    output.raw((members.dropLast() + #","children":["#).utf8)
                } else {
                    output.raw((members + (isLast ? "" : ",")).utf8)
                }
            case .end(let isLast): output.raw((isLast ? "]}" : "]},").utf8)
            }
        }
        output.raw("]".utf8)
    }
}
