/// One FIFO queue for each key. Keys take turns, so a long queue does not delay a short one.
package struct FairQueue<Key: Hashable, Item> {
    private var queues: [Key: Queue<Item>] = [:]
    /// Keys with items, in the order of their turns. Parked keys are missing.
    private var turns: Queue<Key> = Queue()
    private var parked: Set<Key> = []

    /// Creates an empty queue.
    package init() {}

    /// Whether no key waits for a turn. Parked keys do not.
    package var isEmpty: Bool { turns.isEmpty }

    /// Adds an item behind those of its key.
    package mutating func append(_ item: Item, for key: Key) {
        if queues[key] == nil { turns.append(key) }
        queues[key, default: Queue()].append(item)
    }

    /// Removes the oldest item of the key whose turn it is.
    ///
    /// - Parameter isPaused: such a key is parked with its items until `resume`.
    package mutating func popFirst(skipping isPaused: (Key) -> Bool = { _ in false }) -> Item? {
        while let key = turns.popFirst() {
            guard !isPaused(key) else {
                parked.insert(key)
                continue
            }
            let item: Item? = queues[key]?.popFirst()
            if queues[key]?.isEmpty == false { turns.append(key) } else { queues[key] = nil }
            return item
        }
        return nil
    }

    /// Gives a parked key its turns again.
    package mutating func resume(_ key: Key) {
        if parked.remove(key) != nil { turns.append(key) }
    }
}

/// A FIFO queue with amortized constant-time operations.
private struct Queue<Element> {
    private var newer: [Element] = []
    /// The oldest last.
    private var older: [Element] = []

    var isEmpty: Bool { older.isEmpty && newer.isEmpty }

    mutating func append(_ element: Element) { newer.append(element) }

    mutating func popFirst() -> Element? {
        if older.isEmpty {
            swap(&older, &newer)
            older.reverse()
        }
        return older.popLast()
    }
}

extension FairQueue: Sendable where Key: Sendable, Item: Sendable {}
extension Queue: Sendable where Element: Sendable {}
