import KVCore
import MartletDurableLog
import MartletRaftCore

/// Proposes this member's periodic reports, which detect two kinds of failure.
///
/// - **Stale directories.** A virtual machine snapshot or a backup can roll a data directory back,
///   losing votes and acknowledgements that other members rely on. The cluster therefore records
///   each member's latest start ID, which the member first saves in its directory, and a committed
///   index that was on its disk. Peers send each other these records before any other message, and
///   a member whose directory does not match stops (`StaleDirectoryCheck`).
/// - **Diverged states.** The leader's report starts a comparison of state hashes, and each
///   member's next report contains its hash (`StateCheck`).
struct MemberReporter: ~Copyable {
    private let starts: StartHistory
    /// Whether the cluster has recorded this process's start ID.
    private var isStartRecorded = false
    /// Whether this member has yet to report its hash for the current state check, or a new check
    /// is needed.
    private var owesStateHash = false
    /// The revision at the last report. No further report is needed until it changes.
    private var reportedRevision: Int64 = 0
    private var nextReport: Microseconds = 0

    init(starts: StartHistory) { self.starts = starts }

    /// Returns when the next report is due.
    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        isStartRecorded && !owesStateHash && node.store.revision == reportedRevision
            ? .max : nextReport
    }

    /// Updates the reporting state after a report was applied or the store was replaced.
    mutating func review(_ node: borrowing NodeState) {
        isStartRecorded = node.store.directory(of: node.id)?.start == starts.current
        owesStateHash =
            node.store.pendingStateCheck(of: node.id) != nil || node.store.needsStateCheck
    }

    /// Reports this process's start ID, durable commit index and state hash: at startup, every few
    /// seconds under load, and once after the load ends.
    mutating func reportIfDue(_ node: inout NodeState) {
        guard node.now >= nextDeadline(node) else { return }
        // A report may be lost, so it is repeated until it is applied.
        nextReport =
            node.now
            + (isStartRecorded
                ? node.settings.reportMicroseconds : MemberAnnouncer.retryMicroseconds)
        guard node.store.versionRecord.clusterVersion > ClusterVersionRecord.firstVersion,
            node.core.leader != nil,
            !node.log.isDiskFull, let start = starts.current,
            node.store.members.contains(where: { $0.id == node.id })
        else { return }
        reportedRevision = node.store.revision
        let check = node.store.pendingStateCheck(of: node.id)
        let report = MemberReport(
            directory: DirectoryRecord(
                member: node.id, start: start,
                heldIndex: min(node.core.durableIndex, node.core.commitIndex)),
            checkIndex: check?.index ?? 0, stateHash: check?.hash ?? 0,
            opensCheck: node.core.isLeader && node.store.needsStateCheck)
        node.proposeInternal(.memberReport, report.encode())
    }

    /// Returns nil unless a peer's record contradicts this member's data directory.
    func contradiction(of record: DirectoryRecord, _ node: borrowing NodeState) -> ReplicaFailure? {
        guard record.member == node.id else { return nil }
        let lastIndex: LogIndex = node.core.lastIndex
        let left: LogIndex? = starts.indexLeft(by: record.start, lastIndex: lastIndex)
        if let left, left >= record.heldIndex { return nil }
        return .staleDirectory(lastIndex: left ?? lastIndex, heldIndex: record.heldIndex)
    }
}
