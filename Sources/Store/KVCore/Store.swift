import EtcdWire
import MartletBounds

/// One member's replicated map: the result of applying all committed entries in order.
///
/// One thread owns it, so it is not copyable; readers on other threads take a ``StoreView``.
///
/// It is `@unchecked Sendable` because it has one owner at a time. Its mutable parts (nodes of its
/// own epoch, the history, chains below every view's floor) are reachable only through it, and the
/// parts shared with views never change, so it may move to another thread.
public struct Store: ~Copyable, @unchecked Sendable {
    /// The store's configured limits.
    public let limits: StoreLimits
    /// The revision of the newest change; 1 in a fresh store.
    public internal(set) var revision: Int64
    /// The revision of the last compaction, or −1 before the first. Reads below it are rejected.
    public internal(set) var compactedRevision: Int64
    /// The log index of the newest entry applied.
    public internal(set) var appliedIndex: UInt64
    /// The term of the newest entry applied.
    public internal(set) var appliedTerm: UInt64
    /// The time of the newest entry applied that has one, in milliseconds since 1970.
    public internal(set) var appliedTime: UInt64
    /// The replicated cluster version and quota.
    public internal(set) var versionRecord: ClusterVersionRecord

    /// The users and roles, boxed so that a store without users carries only one reference.
    var authBox: Boxed<AuthState>
    /// Counts the keys that applied entries have visited through ranges and leases. It measures
    /// work, and is not replicated.
    public internal(set) var visitedKeys: Int = 0
    /// Counts of the applied changes.
    public internal(set) var activity = StoreActivity()
    let permissionCache = PermissionCache()
    let creationOrders = CreationOrders()
    @usableFromInline let extensionState: ExtensionState
    var tree: KeyTree<KeyOrder>
    var leasedKeys: KeyTree<LeaseOrder>
    var leases: LeaseTable
    var history: RevisionHistory
    var membership: MemberTable
    var hasher: RollingHash
    /// The quota used by all versions that have not been compacted.
    var versionBytes: UInt64
    /// The total that compactions have subtracted from `versionBytes`, on the history's cumulative
    /// scale.
    var reclaimedBytes: UInt64
    /// The alarms raised by clients or state checks, without the automatic NOSPACE alarm.
    var raisedAlarms: [Alarm]
    /// The size of the last write that the quota rejected, or 0 if there was none.
    var rejectedBytes: UInt64
    /// The number of changes in the open revision.
    var pendingChanges: UInt32 = 0
    /// The views that may still follow version chains; see `compactStep`.
    var viewFloors: [ViewFloor] = []
    /// The changes before this number no longer refer to the versions that they replaced.
    var unlinkedChanges: Int = 0

    /// Creates an empty store.
    public init(limits: StoreLimits = StoreLimits()) {
        self.limits = limits
        versionRecord = ClusterVersionRecord(
            clusterVersion: ClusterVersionRecord.firstVersion, quotaBytes: limits.quotaBytes)
        revision = 1
        compactedRevision = -1
        appliedIndex = 0
        appliedTerm = 0
        appliedTime = 0
        authBox = Boxed(AuthState())
        extensionState = ExtensionState()
        membership = MemberTable()
        tree = KeyTree()
        leasedKeys = KeyTree()
        leases = LeaseTable()
        history = RevisionHistory()
        hasher = RollingHash()
        raisedAlarms = []
        versionBytes = 0
        reclaimedBytes = 0
        rejectedBytes = 0
    }

    // Replicated state has no default values, so that the compiler checks that a fork has it all.
    private init(forking other: inout Store) {
        limits = other.limits
        versionRecord = other.versionRecord
        revision = other.revision
        compactedRevision = other.compactedRevision
        appliedIndex = other.appliedIndex
        appliedTerm = other.appliedTerm
        appliedTime = other.appliedTime
        authBox = other.authBox
        extensionState = other.extensionState.fork()
        membership = other.membership
        tree = other.tree.fork()
        leasedKeys = other.leasedKeys.fork()
        leases = other.leases
        history = other.history.fork()
        hasher = other.hasher
        raisedAlarms = other.raisedAlarms
        versionBytes = other.versionBytes
        reclaimedBytes = other.reclaimedBytes
        rejectedBytes = other.rejectedBytes
        activity = other.activity
        unlinkedChanges = other.unlinkedChanges
    }

    /// Returns a store in the same state, to which another thread can apply an entry. It shares all
    /// nodes and versions. Until the fork is adopted or dropped, this store may serve reads and
    /// views, but must neither apply nor trim.
    public mutating func fork() -> Store { Store(forking: &self) }

    /// Swaps states with a fork, which is left holding the previous state.
    public mutating func adopt(_ fork: inout Store) {
        fork.viewFloors = viewFloors
        swap(&self, &fork)
    }

    /// A hash over every change since the cluster began, in order: equal on all members that have
    /// applied the same entries.
    public var stateHash: UInt64 { hasher.value }

    /// The quota in use. It depends only on the applied entries.
    public var logicalBytes: UInt64 {
        versionBytes + leaseBytes
    }

    /// The part of `logicalBytes` used by leases and their last wills.
    public var leaseBytes: UInt64 {
        UInt64(leases.count) * StoreLimits.leaseBytes + extensionState.willBytes
    }

    /// The part of `logicalBytes` used by past revisions. A compaction to the current revision
    /// frees it.
    public var historyBytes: UInt64 { history.totalReclaimed - reclaimedBytes }

    /// Returns the first revision to which a compaction would free at least `bytes` logical bytes.
    public func revision(reclaiming bytes: UInt64) -> Int64 {
        history.revision(reclaiming: reclaimedBytes + bytes) ?? revision
    }

    /// Users and roles.
    public var auth: AuthState { authBox.value }

    /// Whether authentication is enabled.
    public var isAuthEnabled: Bool { authBox.value.isEnabled }

    /// Returns the change that was made when `changeCount` was `number`. It must not have been
    /// trimmed.
    package func change(_ number: Int) -> KeyVersion { KeyVersion(history[number].version) }

    /// Returns up to `limit` changes made since `changeCount` was `number`. None may have been
    /// trimmed.
    package func changes(from number: Int, limit: Int) -> [KeyVersion] {
        var versions: [KeyVersion] = []
        versions.reserveCapacity(min(history.end - number, limit))
        for number in (number..<history.end).prefix(limit) {
            versions.append(KeyVersion(history[number].version))
        }
        return versions
    }

    /// Keys in the tree, including deleted ones that no compaction has trimmed yet.
    public var keyCount: Int { tree.count }

    /// The keys that exist at the current revision.
    public var liveKeyCount: Int {
        KeyRange(key: [0], rangeEnd: [0]).withPositions { reader.tree.liveCount($0) }
    }

    /// The number of key changes since the store was created or restored.
    package var changeCount: Int { history.end }

    /// Tree nodes copied because a view held them.
    package var nodeCopies: Int { tree.nodeCopies }

    /// The members, by ascending id.
    public var members: [ClusterMember] { membership.members }

    /// Returns the record of a member's data directory, if it has reported one.
    public func directory(of member: UInt64) -> DirectoryRecord? {
        membership.reports.directory(of: member)
    }

    /// The IDs of removed members, in ascending order. They are never reused.
    public var removedMemberIDs: [UInt64] { membership.removedIDs }

    var reader: RangeReader {
        RangeReader(tree: tree.reader, revision: revision, compactedRevision: compactedRevision)
    }

    // MARK: Reads

    /// Executes a range request on the current state.
    public func range(_ request: RangeRequest) throws(EtcdError) -> RangeOutcome {
        try RequestValidation.check(request)
        return try reader.range(request)
    }

    /// Executes a range request on the current state, or returns nil if that would exceed `bounds`.
    public func range(
        _ request: RangeRequest, within bounds: RangeBounds, by principal: Principal? = nil
    ) throws(EtcdError) -> RangeOutcome? {
        try RequestValidation.check(request)
        return try range(request, on: reader, within: bounds, filter(request.keys, for: principal))
    }

    /// Prepares a range of the current state, to be read in steps from a view of this or a later
    /// state. The header's revision is replaced by the store's.
    public func largeRange(
        _ request: RangeRequest, header: ResponseHeader, by principal: Principal? = nil
    ) throws(EtcdError) -> LargeResponse {
        try RequestValidation.check(request)
        var header = header
        header.revision = revision
        return LargeResponse(
            LargeRange(
                request, revision: try reader.readRevision(request.revision), header: header,
                try filter(request.keys, for: principal))
        )
    }

    /// The lease with this id.
    public func lease(_ id: Int64) -> LeaseInfo? { leases[id] }

    /// Every lease, by ascending id.
    public func allLeases() -> [LeaseInfo] { leases.sorted() }

    /// The leases of one `LeaseShard`, by ascending id.
    public func leases(inShard shard: Int) -> [LeaseInfo] { leases.sorted(inShard: shard) }

    /// The number of leases that have not expired or been revoked.
    public var leaseCount: Int { leases.count }

    /// The keys attached to a lease, in order.
    public func keys(ofLease id: Int64) -> [KeyVersion] {
        var keys: [KeyVersion] = []
        visitKeys(ofLease: id) {
            keys.append(KeyVersion($0))
            return true
        }
        return keys
    }

    func visitKeys(ofLease id: Int64, _ visit: (VersionStorage) -> Bool) {
        leasedKeys.reader.scan(lead: id, .everything, visit: visit)
    }

    /// How many of `candidates`, taken from the front, fit into one expiry entry.
    public func expiryBatchCount(_ candidates: [Int64], within portions: WorkLimits = .init())
        -> Int
    {
        var keys = 0
        for (index, id) in candidates.prefix(portions.expiredLeases).enumerated() {
            keys += extensionState.wills[id]?.changes.count ?? 0
            visitKeys(ofLease: id) { _ in
                keys += 1
                return keys <= portions.expiredKeys
            }
            if keys > portions.expiredKeys {
                Bound.endedKeys.reached()
                return max(1, index)
            }
        }
        return min(candidates.count, portions.expiredLeases)
    }

    /// Computes HashKV: a hash of all versions from the last compaction up to `revision`, or up to
    /// the newest revision for 0.
    public func hashKV(revision requested: Int64) throws(EtcdError) -> HashKVResult {
        try reader.hashKV(revision: requested)
    }
}
