import KVClient

/// The keys that the KV routes can reach: the allowed prefixes without the hidden ones.
struct ExposedKeys: Sendable {
    /// The keys from `start` up to but not including `end`, which is nil for no end.
    struct Interval: Hashable, Sendable {
        var start: [UInt8]
        var end: [UInt8]?

        var range: KeyRange {
            let start = start.isEmpty ? [0] : start
            return end.map { .range(start, $0) } ?? .from(start)
        }

        /// The same keys with a prefix in front of each.
        func shifted(under prefix: [UInt8]) -> Interval {
            Interval(
                start: prefix + start,
                end: end.map { prefix + $0 } ?? (prefix.isEmpty ? nil : KeyRange.prefixEnd(prefix)))
        }

        func contains(_ key: [UInt8]) -> Bool {
            !key.lexicographicallyPrecedes(start) && end.map(key.lexicographicallyPrecedes) ?? true
        }

        /// The parts around some keys, which must be in ascending order.
        func removing(_ keys: [[UInt8]]) -> [Interval] {
            let holes: [[UInt8]] = keys.filter(contains)
            let successors: [[UInt8]] = holes.map { $0 + [0] }
            let starts: [[UInt8]] = [start] + successors
            let ends: [[UInt8]?] = holes + [end]
            return zip(starts, ends).filter { $0 != $1 }.map { Interval(start: $0, end: $1) }
        }
    }

    /// Keys with a leading slash belong to etcd's clients, and `martlet/` to the cluster.
    private static let alwaysHidden: [String] = ["/", "martlet/"]

    let allowed: [[UInt8]]
    private let hidden: [[UInt8]]

    init(allowed: [String], hidden: [String]) {
        self.allowed = Self.outermost(allowed)
        self.hidden = Self.outermost(hidden + Self.alwaysHidden)
    }

    /// Sorted, and without prefixes that another one covers.
    private static func outermost(_ prefixes: [String]) -> [[UInt8]] {
        prefixes.map { Array($0.utf8) }.sorted { $0.lexicographicallyPrecedes($1) }
            .reduce(into: []) { kept, prefix in
                if !(kept.last.map(prefix.starts) ?? false) { kept.append(prefix) }
            }
    }

    func contains(_ key: [UInt8]) -> Bool {
        allowed.contains(where: key.starts) && !hidden.contains(where: key.starts)
    }

    /// Whether every key that begins with a prefix is exposed.
    func containsAll(under prefix: [UInt8]) -> Bool {
        contains(prefix) && !hidden.contains { $0.starts(with: prefix) }
    }

    /// The exposed keys that begin with a prefix, in ascending order.
    func intervals(under prefix: [UInt8]) -> [Interval] {
        let roots =
            allowed.contains(where: prefix.starts)
            ? [prefix] : allowed.filter { $0.starts(with: prefix) }
        return roots.filter { root in !hidden.contains(where: root.starts) }.flatMap { root in
            var intervals: [Interval] = []
            var start = root
            for hole in hidden where hole.starts(with: root) {
                if start != hole { intervals.append(Interval(start: start, end: hole)) }
                // Hidden prefixes are UTF-8, so each has an end.
                start = KeyRange.prefixEnd(hole)
            }
            let end = KeyRange.prefixEnd(root)
            guard start != end else { return intervals }
            return intervals + [Interval(start: start, end: end == [0] ? nil : end)]
        }
    }
}

extension ExposedKeys.Interval {
    /// The keys with a prefix that is UTF-8 and not empty.
    init(prefix: [UInt8]) { self.init(start: prefix, end: KeyRange.prefixEnd(prefix)) }
}
