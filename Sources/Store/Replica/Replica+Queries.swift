import DurableLog
import EtcdWire
import KVCore
import RaftCore

/// What the shell reads between events. Frequent queries have mutating getters, although they change
/// nothing: before any other call across modules, the compiler copies the whole replica.
extension Replica {
    /// Whose data directory this is.
    public var identity: DirectoryIdentity { node.identity }
    /// The incarnation of this process; part of every entry's origin.
    public var boot: UInt64 { node.boot }
    /// This member's id.
    public var id: MemberID { node.id }
    package var restoreGate: RestoreGate { node.restoreGate }

    /// What this member says of itself.
    public var profile: PeerProfile { node.settings.profile }

    /// How far the log has come.
    public var progress: LogProgress {
        mutating get {
            LogProgress(
                last: node.core.lastIndex, durable: node.core.durableIndex,
                committed: node.core.commitIndex,
                applied: node.store.appliedIndex)
        }
    }

    /// What a member says about itself.
    public var status: MemberStatus {
        MemberStatus(
            restoreNotice: node.restoreGate.notice,
            clusterID: node.identity.clusterID, id: node.id, leader: node.core.leader,
            term: node.core.term,
            isLeader: node.core.isLeader, isTransferring: node.core.isTransferring,
            isDrainingForwards: succession.owesRefusals(node),
            isLearner: !node.core.configuration.isVoter(node.id), lastIndex: node.core.lastIndex,
            commitIndex: node.core.commitIndex, appliedIndex: node.store.appliedIndex,
            pendingWrites: writes.pending.count, revision: node.store.revision,
            logicalBytes: node.store.logicalBytes,
            historyBytes: node.store.historyBytes, keptBytes: node.store.keptBytes,
            leaseBytes: node.store.leaseBytes,
            quotaBytes: node.store.rules.quotaBytes, stateHash: node.store.stateHash,
            rulesVersion: node.store.rules.version, alarms: node.store.alarms,
            members: node.store.members,
            removedIDs: node.store.removedMemberIDs, isDiskFull: node.log.isShortOfRoom,
            isDiskStalled: node.isDiskStalled, queuedRequests: node.queue.count,
            leaderHoldMicroseconds: preference.holdEnd(node).map { $0 - node.now })
    }

    /// This member's zone and leader priority.
    public var placement: MemberPlacement { node.settings.placement }

    /// What a peer last announced; nil if it has announced nothing.
    public func placement(of peer: MemberID) -> MemberPlacement? {
        node.placements.announcements[peer]?.placement
    }

    /// The watches on a stream.
    public func watcherCount(on stream: WatchStreamID) -> Int { watches.watcherCount(on: stream) }

    /// The present state of the map, for reading on with a large range.
    public mutating func view() -> StoreView { node.store.takeView() }

    /// The present state, ready to be written to a file by any thread.
    ///
    /// - Parameter isForClient: whoever has the file can't make tokens with it.
    public mutating func snapshotJob(isForClient: Bool = false) -> SnapshotJob {
        snapshots.snapshotJob(isForClient: isForClient, &node)
    }

    /// Users and roles as this member knows them.
    public var auth: AuthState { mutating get { node.store.auth } }

    /// Whether calls need a user, as far as this member knows.
    public var isAuthEnabled: Bool { mutating get { node.store.isAuthEnabled } }

    /// Why a caller isn't answered from what this member has; nil if they are.
    public func refusal(of principal: Principal?, needsRoot: Bool) -> EtcdError? {
        node.refusal(of: principal, needsRoot: needsRoot)
    }

    /// The rules for values as they are stored, which the shell checks writes with.
    public func storedRules() -> StoredRules { node.store.storedRules() }

    /// Whether somebody may write all that a transaction may, as far as this member knows.
    public func allows(_ transaction: TxnRequest, to principal: Principal?) -> Bool {
        node.store.allows(transaction, to: principal)
    }

    /// Becomes another when a reserved key changes.
    public var reservedKeysState: ReservedKeysState {
        mutating get { node.store.reservedKeysState }
    }

    /// Whether entries of programs are to say where they come from.
    public var keepsPrograms: Bool { mutating get { node.store.keepsPrograms } }

    /// The data directory that a member is known with; empty if it never ran. What is in the log and not
    /// applied counts as well: after a restart that may be all, until there is a leader again.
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

    /// What is on record of a member's directory, in the log as well: what this one has acknowledged counts.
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
