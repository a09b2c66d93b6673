/// Sums the sizes of prefixes from sorted keys, in bounded memory.
///
/// Keys arrive in order, so a directory's sum is final once a later key arrives. It is retained
/// only if it is at least 1 % of the total so far, because its share can only shrink.
struct PrefixSizes {
    /// A directory, or one large key.
    struct Entry: Equatable {
        var name: [UInt8]
        var isDirectory: Bool
        var keyCount: Int64 = 0
        var byteCount: Int64 = 0
    }

    /// Divisors of the total size. An entry is retained from 1/100 and shown from 1/20. A single
    /// key is shown only from 1/4, because the directory of many large keys is more informative.
    private static let rememberedPart: Int64 = 100
    private static let shownPart: Int64 = 20
    private static let shownKeyPart: Int64 = 4
    /// Deeper directories are counted in their ancestor.
    private static let maxDepth = 32
    /// The number of retained entries that triggers pruning. At most a hundred per depth survive
    /// it.
    private static let maxEntries = 8_192
    private static let slash = UInt8(ascii: "/")

    /// The directories that contain the last key, outermost first. The first one is the root.
    private var open: [Entry]
    private var finished: [Entry] = []
    private(set) var total: Entry
    /// The number of entries in memory.
    var rememberedCount: Int { finished.count + open.count }

    /// - Parameter prefix: the common prefix of all keys.
    init(prefix: [UInt8]) {
        total = Entry(name: prefix, isDirectory: true)
        open = [total]
    }

    /// Adds the next key with its size.
    mutating func add(_ key: [UInt8], byteCount: Int64) {
        while let last = open.last, open.count > 1, !key.starts(with: last.name) { close() }
        var start = open[open.count - 1].name.count
        while open.count < Self.maxDepth, let slash = key[start...].firstIndex(of: Self.slash) {
            open.append(Entry(name: Array(key[...slash]), isDirectory: true))
            start = slash + 1
        }
        open[open.count - 1].keyCount += 1
        open[open.count - 1].byteCount += byteCount
        total.keyCount += 1
        total.byteCount += byteCount
        // A key that ends in a slash is represented by its directory.
        if key.last != Self.slash {
            remember(Entry(name: key, isDirectory: false, keyCount: 1, byteCount: byteCount))
        }
    }

    private mutating func close() {
        let directory = open.removeLast()
        open[open.count - 1].keyCount += directory.keyCount
        open[open.count - 1].byteCount += directory.byteCount
        remember(directory)
    }

    private mutating func remember(_ entry: Entry) {
        guard isLarge(entry) else { return }
        finished.append(entry)
        if finished.count > Self.maxEntries { finished = finished.filter(isLarge) }
    }

    private func isLarge(_ entry: Entry) -> Bool {
        entry.byteCount * Self.rememberedPart >= total.byteCount
    }

    /// The deepest prefixes that account for the data, largest first, and the remainder. A prefix
    /// is listed if it holds 1/20 of the total in addition to its listed descendants.
    func largest(_ count: Int) -> (entries: [Entry], rest: Entry) {
        var sizes = self
        while sizes.open.count > 1 { sizes.close() }
        var shown: [Entry] = []
        // The listed entries without a listed ancestor. A directory directly follows its
        // descendants in `finished`.
        var outermost: [Entry] = []
        for entry in sizes.finished {
            var inner = outermost.endIndex
            while inner > 0, entry.isDirectory, outermost[inner - 1].name.starts(with: entry.name) {
                inner -= 1
            }
            let known = outermost[inner...].reduce(0) { $0 + $1.byteCount }
            let part = entry.isDirectory ? Self.shownPart : Self.shownKeyPart
            guard (entry.byteCount - known) * part >= total.byteCount else { continue }
            outermost.removeSubrange(inner...)
            outermost.append(entry)
            shown.append(entry)
        }
        shown.sort { $0.byteCount > $1.byteCount }
        shown = Array(shown.prefix(count))
        var rest = total
        for entry in shown {
            let isInside = shown.contains {
                $0.isDirectory && $0 != entry && entry.name.starts(with: $0.name)
            }
            if isInside { continue }
            rest.keyCount -= entry.keyCount
            rest.byteCount -= entry.byteCount
        }
        return (shown, rest)
    }
}
