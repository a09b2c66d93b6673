import HashTreeCollections
import MartletTextDecoding

/// Maps each term to a set of values. A value stays until it is removed as often as it was added.
struct CountedIndex<Term: Hashable & Sendable, Value: Hashable & Sendable>: Sendable {
    private var counts: TreeDictionary<Term, TreeDictionary<Value, Int32>> = [:]

    /// The values in no particular order.
    subscript(term: Term) -> [Value] { counts[term].map { Array($0.keys) } ?? [] }

    func contains(_ term: Term) -> Bool { counts[term] != nil }

    func contains(_ value: Value, under term: Term) -> Bool { counts[term]?[value] != nil }

    /// Adds a value with a `delta` of 1, or removes it with -1. Returns whether the set has changed.
    @discardableResult
    mutating func count(_ value: Value, under term: Term, _ delta: Int32) -> Bool {
        counts.updateValue(forKey: term) { values in
            var changed: TreeDictionary<Value, Int32> = values.take() ?? [:]
            let before: Int32 = changed[value] ?? 0
            changed[value] = before + delta > 0 ? before + delta : nil
            values = changed.isEmpty ? nil : changed
            return before == 0 || before + delta == 0
        }
    }

    /// Up to `limit` values, each chosen with the same probability (Floyd's algorithm).
    func sample(_ term: Term, limit: Int) -> [Value] {
        guard let values = counts[term], values.count > limit else { return self[term] }
        var offsets: Set<Int> = []
        for last in values.count - limit..<values.count
        where !offsets.insert(.random(in: 0...last)).inserted {
            offsets.insert(last)
        }
        return offsets.map { values[values.index(values.startIndex, offsetBy: $0)].key }
    }
}

/// A counted index of names, which it tells apart by their bytes.
struct NameIndex<Term: Hashable & Sendable>: Sendable {
    private var index: CountedIndex<Term, ExactText> = CountedIndex()

    /// The names in order.
    subscript(term: Term) -> [String] { index[term].sorted().map(\.text) }

    func contains(_ term: Term) -> Bool { index.contains(term) }

    func contains(_ name: String, under term: Term) -> Bool {
        index.contains(name.exact, under: term)
    }

    @discardableResult
    mutating func count(_ name: String, under term: Term, _ delta: Int32) -> Bool {
        index.count(name.exact, under: term, delta)
    }
}
