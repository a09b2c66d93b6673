/// An item with a unique name. Names are compared as bytes, so two strings that look the same may
/// name different users.
protocol Named: Sendable {
    var name: [UInt8] { get }
}

/// A table of items sorted by name, so that all members iterate over it in the same order.
struct NameTable<Item: Named>: Sendable {
    private(set) var items: [Item] = []

    /// Returns the index of a name, or its insertion point if it is absent.
    private func search(for name: ArraySlice<UInt8>) -> (index: Int, isTaken: Bool) {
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
        let (index, isTaken) = search(for: name)
        return isTaken ? index : nil
    }

    subscript(name: ArraySlice<UInt8>) -> Item? {
        let (index, isTaken) = search(for: name)
        return isTaken ? items[index] : nil
    }

    subscript(name: [UInt8]) -> Item? { self[name[...]] }

    /// Adds an item, replacing any item with the same name.
    mutating func set(_ item: Item) {
        let (index, isTaken) = search(for: item.name[...])
        if isTaken { items[index] = item } else { items.insert(item, at: index) }
    }

    /// Mutates an item in place. Returns false if no item has this name.
    mutating func update(_ name: [UInt8], _ change: (inout Item) -> Void) -> Bool {
        guard let index = index(of: name[...]) else { return false }
        change(&items[index])
        return true
    }

    mutating func remove(_ name: [UInt8]) {
        let (index, isTaken) = search(for: name[...])
        if isTaken { items.remove(at: index) }
    }
}
