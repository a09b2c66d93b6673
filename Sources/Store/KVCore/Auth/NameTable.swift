/// What has a name of its own. Names are bytes: two texts that look the same may be two users.
protocol Named: Sendable {
    var name: [UInt8] { get }
}

/// Things by name, in ascending order, so that every member goes through them alike.
struct NameTable<Item: Named>: Sendable {
    private(set) var items: [Item] = []

    /// Where a name stands, or would stand.
    private func place(of name: ArraySlice<UInt8>) -> (index: Int, isTaken: Bool) {
        name.withUnsafeBytes { name in
            var low = 0
            var high = items.count
            while low < high {
                let middle = (low + high) / 2
                let order = items[middle].name.withUnsafeBytes { compareBytes($0, name) }
                if order == 0 { return (middle, true) }
                if order < 0 { low = middle + 1 } else { high = middle }
            }
            return (low, false)
        }
    }

    func index(of name: ArraySlice<UInt8>) -> Int? {
        let (index, isTaken) = place(of: name)
        return isTaken ? index : nil
    }

    subscript(name: ArraySlice<UInt8>) -> Item? {
        let (index, isTaken) = place(of: name)
        return isTaken ? items[index] : nil
    }

    subscript(name: [UInt8]) -> Item? { self[name[...]] }

    /// Adds an item, or puts it in the place of the one with its name.
    mutating func set(_ item: Item) {
        let (index, isTaken) = place(of: item.name[...])
        if isTaken { items[index] = item } else { items.insert(item, at: index) }
    }

    /// Changes an item in place; false if there is none of this name.
    mutating func update(_ name: [UInt8], _ change: (inout Item) -> Void) -> Bool {
        guard let index = index(of: name[...]) else { return false }
        change(&items[index])
        return true
    }

    mutating func remove(_ name: [UInt8]) {
        let (index, isTaken) = place(of: name[...])
        if isTaken { items.remove(at: index) }
    }
}
