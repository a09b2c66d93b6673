/// A leader's `Progress` for each peer. With so few peers, a linear search takes a tenth of the
/// time of a hash lookup, and each response needs about fifteen lookups.
struct ProgressTable: Equatable, Sendable {
    private struct Item: Equatable, Sendable {
        let member: MemberID
        /// Nil only while it is being set.
        var progress: Progress?

        var isEmpty: Bool { if case .none = progress { true } else { false } }
    }
    /// The items, sorted by member ID.
    private var items: [Item] = []

    /// The peers, in ascending order.
    var members: [MemberID] { items.map(\.member) }

    private func position(of member: MemberID) -> Int {
        var position = 0
        while position < items.count, items[position].member < member { position += 1 }
        return position
    }

    private func holds(_ member: MemberID, at position: Int) -> Bool {
        position < items.count && items[position].member == member
    }

    /// A peer's progress, or nil for an unknown member. It is modified in place, to avoid copying
    /// its array.
    subscript(member: MemberID) -> Progress? {
        // Inlined, so that reading one field does not copy the array.
        @inline(__always) get {
            let position = position(of: member)
            return holds(member, at: position) ? items[position].progress : nil
        }
        _modify {
            let position = position(of: member)
            if !holds(member, at: position) {
                items.insert(Item(member: member, progress: nil), at: position)
            }
            defer { if items[position].isEmpty { items.remove(at: position) } }
            yield &items[position].progress
        }
    }
}
