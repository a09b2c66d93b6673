import MartletDurableLog
import MartletRaftCore

/// Removes the snapshot files that a member no longer needs.
///
/// A sweep removes whichever files the directory has up to the applied index, apart from those in
/// use. It spares later ones, because a leader's snapshot gets its name before the replica hears
/// of it.
struct SnapshotRemover: ~Copyable {
    /// The ID of a sweep's disk operation. The removal of one file adds its index. The log's
    /// operations have lower IDs, and it does not wait for these.
    static let operationBase: UInt64 = 1 << 63

    /// Whether a file may have become unnecessary since the last sweep began.
    private var isOutdated: Bool = true
    /// The highest index of an unnecessary file that a sweep cannot reach yet.
    private var leftover: LogIndex?
    /// No sweep starts before this time, because the last removal failed.
    private var pausedUntil: Microseconds = 0
    private var sweep: (last: LogIndex, kept: [LogIndex])?
    /// The single files that are being removed.
    private var removing: [LogIndex] = []

    /// Whether no unnecessary file up to the applied index is left.
    var isDone: Bool { !isOutdated && sweep == nil }

    /// Records that a file may have become unnecessary.
    mutating func review() { isOutdated = true }

    /// Whether a removal is in progress that would also take a new file with this index.
    func isRemoving(_ index: LogIndex) -> Bool {
        if let sweep, index <= sweep.last, !sweep.kept.contains(index) { return true }
        return removing.contains(index)
    }

    /// Removes a leader's snapshot that was not installed.
    mutating func discard(_ index: LogIndex, _ node: inout NodeState) {
        guard index > node.store.appliedIndex else { return review() }
        // A second removal could meet the leader's next attempt again, and so on.
        guard !isRemoving(index) else { return leftover = max(leftover ?? 0, index) }
        removing.append(index)
        begin(.remove(file: SnapshotName.file(index)), id: Self.operationBase + index, &node)
    }

    func isSweepDue(_ node: borrowing NodeState) -> Bool {
        (isOutdated || node.store.appliedIndex >= leftover ?? .max) && sweep == nil
            && node.now >= pausedUntil
    }

    mutating func beginSweep(keeping kept: [LogIndex], _ node: inout NodeState) {
        let last: LogIndex = node.store.appliedIndex
        isOutdated = false
        if last >= leftover ?? .max { leftover = nil }
        sweep = (last, kept)
        begin(.removeSnapshots(through: last, except: kept), id: Self.operationBase, &node)
    }

    /// A removal need not be durable, because every start sweeps.
    private func begin(_ step: DiskStep, id: UInt64, _ node: inout NodeState) {
        node.effects.append(.disk(DiskOperation(id: id, lane: .bulk, steps: [step])))
    }

    mutating func completed(_ completion: DiskCompletion, _ node: borrowing NodeState) {
        let index: LogIndex = completion.operation - Self.operationBase
        if index == 0 { sweep = nil } else { removing.removeAll { $0 == index } }
        guard case .failure = completion.result else { return }
        leftover = max(leftover ?? 0, index)
        isOutdated = true
        pausedUntil = node.now + node.settings.diskSpaceRetryMicroseconds
    }
}
