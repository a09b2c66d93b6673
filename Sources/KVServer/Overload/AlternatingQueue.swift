import KVCore

/// A queue that is fair in several respects at once, such as among users and among addresses. Each
/// item waits in one `FairQueue` for each respect. Those take turns, and the first to reach it wins.
struct AlternatingQueue<Item> {
    private var items: [UInt64: (item: Item, clients: [ClientID])] = [:]
    /// The numbers of the items, including some that another queue has served.
    private var queues: [FairQueue<UInt64>] = []
    private var servedCount: Int = 0
    private var nextNumber: UInt64 = 0
    private var turn: Int = 0

    /// - Parameter clients: The item's client in each respect. All items have the same respects.
    mutating func append(_ item: Item, for clients: [ClientID]) {
        items[nextNumber] = (item, clients)
        enqueue(nextNumber, for: clients)
        nextNumber += 1
    }

    mutating func popFirst() -> Item? {
        guard !items.isEmpty else { return nil }
        if servedCount > items.count + 1_024 { dropServed() }
        turn = (turn + 1) % queues.count
        while let number = queues[turn].popFirst() {
            if let entry = items.removeValue(forKey: number) {
                servedCount += queues.count - 1
                return entry.item
            }
            servedCount -= 1
        }
        preconditionFailure("every item must be in every queue")
    }

    private mutating func enqueue(_ number: UInt64, for clients: [ClientID]) {
        if queues.isEmpty { queues = clients.map { _ in FairQueue() } }
        for (index, client) in clients.enumerated() { queues[index].append(number, for: client) }
    }

    private mutating func dropServed() {
        queues = []
        servedCount = 0
        for (number, entry) in items.sorted(by: { $0.key < $1.key }) {
            enqueue(number, for: entry.clients)
        }
    }
}

extension AlternatingQueue: Sendable where Item: Sendable {}
