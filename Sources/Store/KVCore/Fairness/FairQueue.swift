/// One FIFO queue for each connection. Groups take turns, and so do the connections within a group:
/// neither a long queue nor many queues delay another client.
package struct FairQueue<Item> {
    private var queues: [UInt64: Queue<Item>] = [:]
    /// Each group's connections with items, in the order of their turns, excluding parked ones.
    private var connections: [UInt64: Queue<UInt64>] = [:]
    /// The keys of `connections`, in the order of their turns.
    private var groups: Queue<UInt64> = Queue()
    /// The group of each parked connection.
    private var parked: [UInt64: UInt64] = [:]

    /// Creates an empty queue.
    package init() {}

    /// Whether no connection is waiting for a turn. Parked connections are ignored.
    package var isEmpty: Bool { groups.isEmpty }

    /// Adds an item to the end of its connection's queue.
    package mutating func append(_ item: Item, for client: ClientID) {
        if queues[client.connection] == nil { join(client.connection, client.group) }
        queues[client.connection, default: Queue()].append(item)
    }

    /// Removes the oldest item of the connection whose turn it is.
    ///
    /// - Parameter isPaused: Selects the connections to park, with their items, until `resume`.
    package mutating func popFirst(skipping isPaused: (UInt64) -> Bool = { _ in false }) -> Item? {
        while let group = groups.popFirst(), let connection = connections[group]?.popFirst() {
            var item: Item?
            if isPaused(connection) {
                parked[connection] = group
            } else {
                item = queues[connection]?.popFirst()
                if queues[connection]?.isEmpty == false {
                    connections[group]?.append(connection)
                } else {
                    queues[connection] = nil
                }
            }
            if connections[group]?.isEmpty == false {
                groups.append(group)
            } else {
                connections[group] = nil
            }
            if let item { return item }
        }
        return nil
    }

    /// Gives a parked connection its turns again.
    package mutating func resume(_ connection: UInt64) {
        if let group = parked.removeValue(forKey: connection) { join(connection, group) }
    }

    private mutating func join(_ connection: UInt64, _ group: UInt64) {
        if connections[group] == nil { groups.append(group) }
        connections[group, default: Queue()].append(connection)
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

extension FairQueue: Sendable where Item: Sendable {}
extension Queue: Sendable where Element: Sendable {}
