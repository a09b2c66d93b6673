import EtcdWire
import MartletBounds
import Synchronization

/// Records how far back a view may follow version chains, and whether the view is still in use.
final class ViewFloor: Sendable {
    /// The compacted revision when the view was taken: the view follows `previous` of newer
    /// versions only.
    let compactedRevision: Int64
    let isReleased = Atomic<Bool>(false)

    init(compactedRevision: Int64) {
        self.compactedRevision = compactedRevision
    }
}

/// Marks a view's floor as released when the last copy of the view is destroyed.
final class ViewLifetime: Sendable {
    let floor: ViewFloor

    init(_ floor: ViewFloor) {
        self.floor = floor
    }

    deinit {
        // Release ordering makes all of the view's reads happen before the store's owner trims.
        floor.isReleased.store(true, ordering: .releasing)
    }
}

/// The store at one point in time, readable on any thread while the store changes.
///
/// Taking a view is O(1). Keeping it delays trimming and retains everything that has changed since,
/// so its holder must limit its age.
public struct StoreView: Sendable {
    /// The revision of the newest change in the view.
    public let revision: Int64
    /// The compacted revision; reads below it are rejected.
    public let compactedRevision: Int64
    /// The log index of the newest entry in the view.
    public let appliedIndex: UInt64
    /// The term of the newest entry in the view.
    public let appliedTerm: UInt64
    /// The time of the newest entry in the view that has one.
    let appliedTime: UInt64
    /// The cluster version and quota when the view was taken.
    let versionRecord: ClusterVersionRecord
    /// The cluster version when the view was taken.
    package var clusterVersion: UInt32 { versionRecord.clusterVersion }
    /// The users and roles when the view was taken.
    public var auth: AuthState { authBox.value }
    var authBox: Boxed<AuthState>
    let raisedAlarms: [Alarm]
    let rejectedBytes: UInt64
    /// The store's rolling hash when the view was taken.
    public let stateHash: UInt64
    /// The members when the view was taken, in ascending order of ID.
    public var members: [ClusterMember] { membership.members }

    let extensionState: ExtensionStateView
    let tree: TreeView<KeyOrder>
    let leases: LeaseTable
    let membership: MemberTable
    let lifetime: ViewLifetime

    var reader: RangeReader {
        RangeReader(tree: tree, revision: revision, compactedRevision: compactedRevision)
    }

    /// The view without the secret that signs tokens.
    public var withoutTokenSecret: StoreView {
        var view = self
        var auth = auth
        auth.tokenSecret = []
        view.authBox = Boxed(auth)
        return view
    }

    /// Executes a range request on the view.
    public func range(_ request: RangeRequest) throws(EtcdError) -> RangeOutcome {
        try RequestValidation.check(request)
        // Keep the view alive until the reads finish; it could otherwise be released before them.
        defer { withExtendedLifetime(lifetime) {} }
        return try reader.range(request)
    }

    /// Computes HashKV: a hash of all versions from the last compaction up to `revision`, or up to
    /// the view's revision for 0.
    public func hashKV(revision requested: Int64) throws(EtcdError) -> HashKVResult {
        defer { withExtendedLifetime(lifetime) {} }
        return try reader.hashKV(revision: requested)
    }
}

extension Store {
    /// Returns a view of the current state for a reader on another thread. It costs O(1) now, and
    /// one copy of each tree node that is mutated later.
    public mutating func takeView() -> StoreView {
        viewFloors.removeAll { $0.isReleased.load(ordering: .acquiring) }
        let floor = ViewFloor(compactedRevision: compactedRevision)
        viewFloors.append(floor)
        return StoreView(
            revision: revision, compactedRevision: compactedRevision, appliedIndex: appliedIndex,
            appliedTerm: appliedTerm, appliedTime: appliedTime, versionRecord: versionRecord,
            authBox: authBox, raisedAlarms: raisedAlarms, rejectedBytes: rejectedBytes,
            stateHash: stateHash,
            extensionState: ExtensionStateView(
                changeHistory: extensionState.history.records.takeView(),
                wills: extensionState.wills,
                times: extensionState.history.times,
                deletions: extensionState.history.deletions,
                ruleDeletion: extensionState.reservedKeys.ruleDeletion),
            tree: tree.takeView(), leases: leases, membership: membership,
            lifetime: ViewLifetime(floor))
    }

    /// The result of a trimming step.
    public enum CompactStepResult: Equatable, Sendable {
        /// Nothing below the compacted revision is left.
        case finished
        /// The budget is used up; call again.
        case more
        /// An older view still needs the rest; call again after it is released.
        case heldByView
    }

    /// Trims at most `budget` changes that a compaction has made unreachable.
    ///
    /// Reads below the compacted revision are rejected as soon as the compaction is applied, so the
    /// progress of trimming affects only memory use.
    public mutating func compactStep(budget: Int) -> CompactStepResult {
        viewFloors.removeAll { $0.isReleased.load(ordering: .acquiring) }
        // A view follows `previous` only for versions newer than its floor, and trimming unlinks
        // only versions that are newer than no floor. They therefore never access the same field.
        let target = viewFloors.reduce(compactedRevision) { min($0, $1.compactedRevision) }
        var remaining = budget
        while history.start < history.end {
            guard history[history.start].version.modRevision < target else { break }
            guard remaining > 0 else {
                Bound.trimmedVersions.reached()
                return .more
            }
            remaining -= 1
            let version = history.removeFirst()
            _ = version.takePrevious()
            guard version.isTombstone else { continue }
            if version.withKey({ tree.find($0) }) === version {
                tree.remove(positionOf: version)
            }
        }
        // A watch from the compacted revision gets that revision's changes, but not what they
        // replaced. After the deletion of a prefix, that is nearly all of the memory.
        unlinkedChanges = max(unlinkedChanges, history.start)
        while unlinkedChanges < history.end, history[unlinkedChanges].version.modRevision <= target
        {
            guard remaining > 0 else { return .more }
            remaining -= 1
            _ = history[unlinkedChanges].version.takePrevious()
            unlinkedChanges += 1
        }
        return target < compactedRevision ? .heldByView : .finished
    }
}
