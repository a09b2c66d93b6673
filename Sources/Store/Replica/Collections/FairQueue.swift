/// One FIFO queue for each key. Keys take turns, so a long queue does not delay a short one.
package struct FairQueue<Key: Hashable, Item> {
    private var queues: [Key: Queue<Item>] = [:]
    /// The keys with items, in the order of their turns, excluding parked keys.
    private var turns: Queue<Key> = Queue()
    private var parked: Set<Key> = []

    /// Creates an empty queue.
    package init() {}

    /// Whether no key is waiting for a turn. Parked keys are ignored.
    package var isEmpty: Bool { turns.isEmpty }

    /// Adds an item to the end of its key's queue.
    package mutating func append(_ item: Item, for key: Key) {
        if queues[key] == nil { turns.append(key) }
        queues[key, default: Queue()].append(item)
    }

    /// Removes the oldest item of the key whose turn it is.
    ///
    /// - Parameter isPaused: Selects the keys to park, with their items, until `resume` is called.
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
    /// The older elements, in reverse order.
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
