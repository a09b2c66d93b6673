import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore

/// The state that the shell reads between events. Frequent queries have mutating getters although
/// they change nothing, because the compiler copies the whole replica before a nonmutating call
/// across modules.
extension Replica {
    /// The IDs of the cluster, this member and its data directory.
    public var identity: DirectoryIdentity { node.identity }
    /// The incarnation of this process; part of every entry's origin.
    public var boot: UInt64 { node.boot }
    /// This member's ID.
    public var id: MemberID { node.id }
    package var restoreGate: RestoreGate { node.restoreGate }

    /// Whether the member is replacing a damaged file.
    package var isRepairing: Bool { node.isRepairing }

    /// How far the member has erased purged values from its files.
    package var erasureProgress: MemberDetails.Erasure {
        MemberDetails.Erasure(
            appliedIndex: node.store.appliedIndex, revision: erasure.erasedRevision(node),
            isDiskFull: node.log.isDiskFull || snapshots.isOutOfSpace)
    }

    /// The profile that this member sends to its peers.
    public var profile: PeerProfile { node.settings.profile }

    /// The log's last, durable, committed and applied indexes.
    public var progress: LogProgress {
        mutating get {
            LogProgress(
                last: node.core.lastIndex, durable: node.core.durableIndex,
                committed: node.core.commitIndex,
                applied: node.store.appliedIndex)
        }
    }

    /// This member's current status.
    public var status: MemberStatus {
        let isOutOfSpace: Bool = !node.store.compactionMakesRoom
        return MemberStatus(
            restoreNotice: node.restoreGate.notice,
            clusterID: node.identity.clusterID, id: node.id, leader: node.core.leader,
            term: node.core.term,
            isLeader: node.core.isLeader, isTransferring: node.core.isTransferring,
            isLearner: !node.core.configuration.isVoter(node.id), lastIndex: node.core.lastIndex,
            commitIndex: node.core.commitIndex, appliedIndex: node.store.appliedIndex,
            pendingWrites: writes.pending.count, revision: node.store.revision,
            logicalBytes: node.store.logicalBytes,
            historyBytes: node.store.historyBytes,
            changeHistoryBytes: node.store.changeHistoryBytes,
            leaseBytes: node.store.leaseBytes,
            quotaBytes: node.store.versionRecord.quotaBytes, stateHash: node.store.stateHash,
            clusterVersion: node.store.versionRecord.clusterVersion,
            // A member is healthy while it compacts for a write that then succeeds.
            alarms: node.store.alarms.filter { $0.kind != .noSpace || isOutOfSpace },
            members: node.store.members,
            removedIDs: node.store.removedMemberIDs, isDiskFull: node.log.isDiskFull,
            isDiskStalled: node.isDiskStalled, isBehind: node.isBehind,
            queuedRequests: node.queue.count,
            leaderHoldMicroseconds: preference.holdEnd(node).map { $0 - node.now })
    }

    /// The sizes that only metrics need.
    public var counts: MemberCounts {
        MemberCounts(
            keys: node.store.liveKeyCount, leases: node.store.leaseCount,
            watches: watches.watcherCount, compactedRevision: node.store.compactedRevision,
            authRevision: node.store.auth.revision, slowWatches: watches.unsyncedCount,
            leaseRenewals: leases.renewalCount, repairs: node.repairCount,
            activity: node.store.activity)
    }

    /// The highest cluster version that all members' settings allow; nil if none limits it.
    public var clusterVersionLimit: UInt32? { versionManager.limit(node) }

    /// This member's zone and leader priority.
    public var placement: MemberPlacement { node.settings.placement }

    /// Returns the placement that a peer last announced, if any.
    public func placement(of peer: MemberID) -> MemberPlacement? {
        node.placements.announcements[peer]?.placement
    }

    /// Whether the applied membership is the newest one in the log.
    package var hasAppliedMembership: Bool {
        node.core.configurationIndex <= node.store.appliedIndex
    }

    /// Whether this member can commit without any peer.
    package var isOnlyVoter: Bool { Array(node.core.configuration.voters) == [node.id] }

    /// False only if the whole log is applied, and has left no key, history, lease, user or role.
    package var mayHaveClientData: Bool {
        node.store.appliedIndex < node.core.lastIndex || node.store.revision > 1
            || node.store.leaseCount > 0 || node.store.auth.revision > 1
    }

    /// False only if the log shows that no client has written since the restore.
    package var mayHaveWritesSinceRestore: Bool { hasClientEntry(after: 0) ?? true }

    /// Whether a watch stream is dismissed, and its end only waits for earlier responses.
    package func isEnding(_ stream: WatchStreamID) -> Bool { watches.isEnding(stream) }

    /// On the leader: itself, and the peers that have responded within an election timeout.
    package var heardMembers: [MemberID]? {
        guard node.core.isLeader else { return nil }
        let heard = node.core.peerStates.filter {
            node.hears($0.member, lastContact: $0.lastContact)
        }
        return [node.id] + heard.map(\.member)
    }

    /// Whether a lease exists in this member's applied state.
    package func hasLease(_ id: Int64) -> Bool { node.store.lease(id) != nil }

    /// The first pairs of `start..<end` in this member's applied state.
    package func pairs(from start: [UInt8], before end: [UInt8], limit: Int64) -> [KeyVersion] {
        var request = RangeRequest()
        request.key = start[...]
        request.rangeEnd = end[...]
        request.limit = limit
        return (try? node.store.range(request).versions) ?? []
    }

    /// Returns the number of watches on a stream.
    public func watcherCount(on stream: WatchStreamID) -> Int { watches.watcherCount(on: stream) }

    /// Returns a view of the current store, from which a large range can continue.
    public mutating func view() -> StoreView { node.store.takeView() }

    /// Returns a job that writes the current state to a file, on any thread.
    ///
    /// - Parameter isForClient: Omits the token secret, so that the file cannot be used to forge
    ///   tokens.
    public mutating func snapshotJob(isForClient: Bool = false) -> SnapshotJob {
        snapshots.snapshotJob(isForClient: isForClient, &node)
    }

    /// Frees disk space in the background, if the files are much larger than the store.
    public mutating func defragment() { snapshots.defragment() }

    /// Whether recovery could tell any damage to the log's records from a torn write.
    public var isLogSealed: Bool { node.log.isSealed }

    /// The users and roles in this member's applied state.
    public var auth: AuthState { mutating get { node.store.auth } }

    /// Whether authentication is enabled in this member's applied state.
    public var isAuthEnabled: Bool { mutating get { node.store.isAuthEnabled } }

    /// Returns the error that denies a caller according to this member's state, or nil if the
    /// caller is allowed.
    public func authorizationError(of principal: Principal?, needsRoot: Bool) -> EtcdError? {
        node.authorizationError(of: principal, needsRoot: needsRoot)
    }

    /// Returns the stored validation rules, with which the shell validates writes.
    public func storedValidationRules() -> StoredValidationRules {
        node.store.storedValidationRules()
    }

    /// Returns the secret marks that can cover these keys.
    package func secretMarks(for keys: [ArraySlice<UInt8>]) -> SecretMarks {
        node.store.secretMarks(for: keys)
    }

    /// Whether a user has permission for every operation of a transaction, according to this
    /// member's state.
    public func allows(_ transaction: TxnRequest, to principal: Principal?) -> Bool {
        node.store.allows(transaction, to: principal)
    }

    /// A value that changes whenever a reserved key changes.
    public var reservedKeysState: ReservedKeysState {
        mutating get { node.store.reservedKeysState }
    }

    /// Whether the change history retains automatic changes, whose entries must then record their
    /// origin.
    public var retainsAutomaticChanges: Bool { mutating get { node.store.retainsAutomaticChanges } }

    /// Returns a member's recorded directory ID, or an empty array if it has never run. Unapplied
    /// entries are searched too, because after a restart the whole log may be unapplied until there
    /// is a leader.
    public func directoryID(of member: MemberID) -> [UInt8] {
        var index = node.core.lastIndex
        while index > node.store.appliedIndex {
            if let entry = node.tail[index], let envelope = try? Envelope(decoding: entry),
                envelope.kind == .memberAttributes,
                let attributes = MemberAttributes.decode(envelope.body), attributes.id == member
            {
                return attributes.directoryID
            }
            index -= 1
        }
        return node.store.members.first { $0.id == member }?.directoryID ?? []
    }

    /// Returns the record of a member's directory. Unapplied entries are included, because this
    /// member has acknowledged them.
    public func directoryRecord(of member: MemberID) -> DirectoryRecord? {
        var record = node.store.directory(of: member)
        var index = node.store.appliedIndex
        while index < node.core.lastIndex {
            index += 1
            guard let entry = node.tail[index], let envelope = try? Envelope(decoding: entry),
                envelope.kind == .memberReport,
                let found = MemberReport.decode(envelope.body)?.directory, found.member == member
            else { continue }
            record = DirectoryRecord(
                member: member, start: found.start,
                heldIndex: max(found.heldIndex, record?.heldIndex ?? 0))
        }
        return record
    }
}
