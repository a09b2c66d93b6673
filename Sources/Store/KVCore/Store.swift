import Bounds
import EtcdWire

/// The replicated map of one member: what all committed entries, applied in order, amount to.
///
/// Owned by one thread, hence not copyable; readers on other threads take a ``StoreView``.
///
/// `@unchecked Sendable`: the store has one owner at a time. What it can change (nodes of its own
/// epoch, the history, chains below every view's floor) is reachable through it only, and what it
/// shares with views is never changed, so it may move to another thread.
public struct Store: ~Copyable, @unchecked Sendable {
    /// What bounds the store.
    public let limits: StoreLimits
    /// The revision of the newest change; 1 in a fresh store.
    public internal(set) var revision: Int64
    /// The revision of the last compaction, −1 before the first: reads below it are refused.
    public internal(set) var compactedRevision: Int64
    /// The log index of the newest entry applied.
    public internal(set) var appliedIndex: UInt64
    /// The term of the newest entry applied.
    public internal(set) var appliedTerm: UInt64
    /// The time of the newest entry applied that has one, in milliseconds since 1970.
    public internal(set) var appliedTime: UInt64
    /// What all members go by.
    public internal(set) var rules: ClusterRules

    /// One reference, which is all that a store without users carries along.
    var authBox: Boxed<AuthState>
    /// Counts the keys that applied entries have visited through ranges and leases. It measures
    /// work, and is not replicated.
    public internal(set) var visitedKeys: Int = 0
    let rightsCache: RightsCache = RightsCache()
    @usableFromInline let memory: Memory
    var tree: KeyTree<KeyOrder>
    var leasedKeys: KeyTree<LeaseOrder>
    var leases: LeaseTable
    var history: History
    var membership: MemberTable
    var hasher: RollingHash
    /// What all versions that no compaction covers count towards the quota.
    var versionBytes: UInt64
    /// What compactions have taken off `versionBytes` so far, as the history counts.
    var reclaimedBytes: UInt64
    /// Alarms that somebody raised.
    var raisedAlarms: [Alarm]
    /// What was needed by the last write that found no space; 0 if none did.
    var refusedBytes: UInt64
    /// Changes of the revision being made.
    var pendingChanges: UInt32 = 0
    /// Views that may still follow chains, see `compactStep`.
    var viewFloors: [ViewFloor] = []

    /// An empty store.
    public init(limits: StoreLimits = StoreLimits()) {
        self.limits = limits
        rules = ClusterRules(version: ClusterRules.firstVersion, quotaBytes: limits.quotaBytes)
        (revision, compactedRevision) = (1, -1)
        (appliedIndex, appliedTerm, appliedTime) = (0, 0, 0)
        (authBox, memory, membership) = (Boxed(AuthState()), Memory(), MemberTable())
        (tree, leasedKeys, leases, history) = (KeyTree(), KeyTree(), LeaseTable(), History())
        (hasher, raisedAlarms) = (RollingHash(), [])
        (versionBytes, reclaimedBytes, refusedBytes) = (0, 0, 0)
    }

    // Replicated state has no default values, so that the compiler checks that a fork has it all.
    private init(forking other: inout Store) {
        (limits, rules) = (other.limits, other.rules)
        (revision, compactedRevision) = (other.revision, other.compactedRevision)
        (appliedIndex, appliedTerm) = (other.appliedIndex, other.appliedTerm)
        appliedTime = other.appliedTime
        (authBox, memory, membership) = (other.authBox, other.memory.fork(), other.membership)
        (tree, leasedKeys) = (other.tree.fork(), other.leasedKeys.fork())
        (leases, history) = (other.leases, other.history.fork())
        (hasher, raisedAlarms) = (other.hasher, other.raisedAlarms)
        (versionBytes, reclaimedBytes) = (other.versionBytes, other.reclaimedBytes)
        refusedBytes = other.refusedBytes
    }

    /// A store in the same state, to which another thread can apply an entry. It shares all nodes and
    /// versions. Until it is adopted or dropped, this store can be read and can give views, but
    /// must neither apply nor trim.
    public mutating func fork() -> Store { Store(forking: &self) }

    /// Takes on the state of a fork, and leaves the previous state in its place.
    public mutating func adopt(_ fork: inout Store) {
        fork.viewFloors = viewFloors
        swap(&self, &fork)
    }

    /// A hash over every change since the cluster began, in order: equal on all members that have
    /// applied the same entries.
    public var stateHash: UInt64 { hasher.value }

    /// What the store counts towards the quota: a function of the applied entries alone.
    public var logicalBytes: UInt64 {
        versionBytes + leaseBytes
    }

    /// What of that leases take, with their last wills.
    public var leaseBytes: UInt64 {
        UInt64(leases.count) * StoreLimits.leaseBytes + memory.willBytes
    }

    /// What of that is history: a compaction to the present revision gives it back.
    public var historyBytes: UInt64 { history.reclaimedInAll - reclaimedBytes }

    /// The first revision that gives back so many logical bytes when the store is compacted to it.
    public func revision(givingBack bytes: UInt64) -> Int64 {
        history.revision(reclaiming: reclaimedBytes + bytes) ?? revision
    }

    /// Users and roles.
    public var auth: AuthState { authBox.value }

    /// Whether calls need a user.
    public var isAuthEnabled: Bool { authBox.value.isEnabled }

    /// The change that was made when `changeCount` was `number`. It may not be trimmed yet.
    package func change(_ number: Int) -> KeyVersion { KeyVersion(history[number].version) }

    /// The first changes, up to `limit`, since `changeCount` was `number`. None may be trimmed yet.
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

    /// Changes of keys since the store was made or restored.
    package var changeCount: Int { history.end }

    /// Tree nodes copied because a view held them.
    package var nodeCopies: Int { tree.nodeCopies }

    /// The members, by ascending id.
    public var members: [ClusterMember] { membership.members }

    /// What is known of a member's directory.
    public func directory(of member: UInt64) -> DirectoryRecord? {
        membership.reports.directory(of: member)
    }

    /// Ids of removed members, ascending; they never come back.
    public var removedMemberIDs: [UInt64] { membership.removedIDs }

    var reader: RangeReader {
        RangeReader(tree: tree.reader, revision: revision, compactedRevision: compactedRevision)
    }

    // MARK: Reads

    /// Answers a range on the present state.
    public func range(_ request: RangeRequest) throws(EtcdError) -> RangeOutcome {
        try Validation.check(request)
        return try reader.range(request)
    }

    /// Answers a range on the present state, nil if that would go beyond `bounds`.
    public func range(
        _ request: RangeRequest, within bounds: RangeBounds, by principal: Principal? = nil
    ) throws(EtcdError) -> RangeOutcome? {
        try Validation.check(request)
        return try reader.range(request, within: bounds, filter(request.keys, for: principal))
    }

    /// A range on the present state, to be read in steps from a view of this state or a later one.
    /// The header's revision is this state's, whatever the one given.
    public func largeRange(
        _ request: RangeRequest, header: ResponseHeader, by principal: Principal? = nil
    ) throws(EtcdError) -> LargeResponse {
        try Validation.check(request)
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

    /// Leases granted and not gone.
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
    public func expiryBatchCount(_ candidates: [Int64], within portions: Portions = .init()) -> Int
    {
        var keys = 0
        for (index, id) in candidates.prefix(portions.endedLeases).enumerated() {
            keys += memory.wills[id]?.changes.count ?? 0
            visitKeys(ofLease: id) { _ in
                keys += 1
                return keys <= portions.endedKeys
            }
            if keys > portions.endedKeys {
                Bound.endedKeys.reached()
                return max(1, index)
            }
        }
        return min(candidates.count, portions.endedLeases)
    }

    /// A hash of everything visible at `revision` and above the last compaction (0: the newest
    /// revision), as HashKV answers it.
    public func hashKV(revision requested: Int64) throws(EtcdError) -> HashKVResult {
        try reader.hashKV(revision: requested)
    }
}
