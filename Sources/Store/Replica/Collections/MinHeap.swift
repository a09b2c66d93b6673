/// A binary min-heap of values keyed by a time or an index. Ties are ordered by value.
struct MinHeap<Value: Comparable>: ~Copyable {
    struct Item {
        var key: UInt64
        var value: Value
    }
    private var items: [Item] = []
    private var sweepIndex: Int = 0

    var count: Int { items.count }

    var first: Item? { items.first }

    /// Adds a value. This is O(1) if keys arrive in ascending order, as deadlines mostly do.
    mutating func push(_ key: UInt64, _ value: Value) {
        items.append(Item(key: key, value: value))
        siftUp(items.count - 1)
    }

    private mutating func siftUp(_ start: Int) {
        var child = start
        while child > 0 {
            let parent = (child - 1) / 2
            guard precedes(child, parent) else { break }
            items.swapAt(child, parent)
            child = parent
        }
    }

    @discardableResult
    mutating func popFirst() -> Item? {
        guard !items.isEmpty else { return nil }
        return remove(at: 0)
    }

    private mutating func remove(at index: Int) -> Item {
        items.swapAt(index, items.count - 1)
        let removed = items.removeLast()
        if index < items.count { siftUp(index) }
        var parent = index
        while true {
            var least = parent
            for child in (2 * parent + 1)...(2 * parent + 2)
            where child < items.count && precedes(child, least) {
                least = child
            }
            if least == parent { return removed }
            items.swapAt(parent, least)
            parent = least
        }
    }

    /// Examines `count` items, continuing where the last call stopped, and removes the unwanted
    /// ones.
    ///
    /// The sweep moves towards the root and advances at every step, so a removal is O(1) on
    /// average.
    mutating func sweep(_ count: Int, where isUnwanted: (Item) -> Bool) {
        for _ in 0..<count where !items.isEmpty {
            sweepIndex = (sweepIndex == 0 ? items.count : min(sweepIndex, items.count)) - 1
            if isUnwanted(items[sweepIndex]) { _ = remove(at: sweepIndex) }
        }
    }

    private func precedes(_ a: Int, _ b: Int) -> Bool {
        (items[a].key, items[a].value) < (items[b].key, items[b].value)
    }
}
