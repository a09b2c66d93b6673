import MartletBounds
import MartletRaftCore

/// The bulk writes in a leader's log that it has not applied, by the member that they came from.
///
/// Members limit their own writes, but stop counting a write at its deadline. The
/// limit is per member, so that forwarded writes cannot starve.
struct ApplyBacklog: ~Copyable {
    private var entries: [(index: LogIndex, origin: MemberID, work: Int)] = []

    /// Whether another bulk write of this member may be proposed.
    mutating func hasCapacity(for origin: MemberID, _ node: borrowing NodeState) -> Bool {
        let applied: LogIndex = node.store.appliedIndex
        entries.removeFirst(entries.firstIndex { $0.index > applied } ?? entries.count)
        let work: Int = entries.reduce(0) { $1.origin == origin ? $0 + $1.work : $0 }
        if work < node.settings.scheduling.writeWindowWork { return true }
        Bound.applyBacklog.reached()
        return false
    }

    mutating func add(_ work: Int, from origin: MemberID, at index: LogIndex) {
        entries.append((index, origin, work))
    }
}
