import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore

/// A client's unary request.
public struct ClientRequest: Sendable {
    /// The kinds of requests that a replica handles.
    public enum Kind: Equatable, Sendable {
        /// KV.Range.
        case range
        /// KV.Put.
        case put
        /// KV.DeleteRange.
        case deleteRange
        /// KV.Txn.
        case txn
        /// KV.Compact.
        case compact
        /// Lease.LeaseGrant.
        case leaseGrant
        /// Lease.LeaseRevoke.
        case leaseRevoke
        /// One message of Lease.LeaseKeepAlive.
        case leaseKeepAlive
        /// Lease.LeaseTimeToLive.
        case leaseTimeToLive
        /// Lease.LeaseLeases.
        case leaseLeases
        /// Cluster.MemberList.
        case memberList
        /// Maintenance.HashKV.
        case hashKV
        /// Replaces the membership. The body is a `MembershipRecord` that differs from the current
        /// one by at most one voter. Only the leader accepts it, and the response is empty.
        case changeMembership
        /// Cluster.MemberAdd, MemberRemove, MemberUpdate or MemberPromote.
        case member(MembershipChange.Kind)
        /// Maintenance.MoveLeader.
        case moveLeader
        /// Maintenance.Alarm.
        case alarm
        /// A request about users and roles.
        case auth(AuthRequestKind)
        /// A request for the change history, a confirmed commit or a last will.
        case extensionRequest(ExtensionRequest)
        /// Waits until the member has applied everything that was committed when the request
        /// arrived. The response is empty. Used by health checks.
        case barrier
        /// Looks up a key in this member's local state. The response is empty. Used by health
        /// checks.
        case probe
    }
    /// Identifies the request in its response.
    public var id: RequestID
    /// The kind of request.
    public var kind: Kind
    /// The request message.
    public var body: [UInt8]
    /// The authenticated user, or nil for an anonymous client, which is denied once authentication
    /// is enabled.
    public var principal: Principal?
    /// The encoded `EntryExtras` for the request's entry, such as the reason for the change.
    public var extras: [UInt8]
    /// The client's timeout, measured from the event, or nil if it set none.
    public var timeoutMicroseconds: Microseconds?
    /// The connection that sent the request. Connections share the member's time equally.
    public var client: ClientID = 0
    /// Set when the shell resubmits the request after `validate`.
    public var isValidated: Bool = false
    /// Whether the write removes what a failed request has left. Nobody waits for its outcome, so a
    /// member that is behind forwards it too.
    package var isCleanUp: Bool = false
    /// Whether apply has returned the request for revalidation, because a validation rule changed.
    var isRevalidation: Bool = false
    /// How long the request has waited for a cluster version. This time counts against its
    /// deadline.
    var waitedMicroseconds: Microseconds = 0
    /// When the request began to wait for authorization or validation. This time counts against the
    /// client's timeout only.
    var heldSince: Microseconds?

    /// Creates a request.
    public init(
        id: RequestID, kind: Kind, body: [UInt8], principal: Principal? = nil,
        extras: [UInt8] = [], timeoutMicroseconds: Microseconds? = nil
    ) {
        self.id = id
        self.kind = kind
        self.body = body
        self.principal = principal
        self.extras = extras
        self.timeoutMicroseconds = timeoutMicroseconds
    }

    func held(since now: Microseconds) -> ClientRequest {
        var request: ClientRequest = self
        request.heldSince = heldSince ?? now
        return request
    }
}

/// The error with which a request failed.
public struct RequestFailure: Error, Equatable, Sendable {
    /// The status code and message, as etcd would return them.
    public var error: EtcdError
    /// Additional information for the operator, or empty if the message is enough.
    public var detail: String
    /// The message for logs and traces, if the error's own message may quote a value.
    public var redactedMessage: String?

    /// Creates a failure.
    public init(_ error: EtcdError, detail: String = "") {
        self.error = error
        self.detail = detail
    }
}

/// An input from the shell to a replica.
public enum ReplicaEvent: Sendable {
    /// The shell is ready to execute effects.
    case start
    /// `nextDeadline` has been reached.
    case timer
    /// Client requests arrived. Those that were received together form one batch.
    case requests([ClientRequest])
    /// A client has cancelled its request.
    case cancelled(RequestID)
    /// The client has too many unsent responses, so its requests must wait.
    case clientPaused(ClientID)
    /// The paused client has read its responses or disconnected.
    case clientResumed(ClientID)
    /// Whether the memory budget is full. Responses beyond their client's share wait while it is.
    case memoryFull(Bool)
    /// Whether the client is among those that divide the memory budget; see `MemoryShares`.
    case clientHoldsMemory(ClientID, Bool)
    /// The client has opened a watch stream.
    case watchOpened(WatchStreamID, ClientID)
    /// A message arrived on a watch stream of this user.
    case watch(WatchStreamID, [UInt8], Principal? = nil)
    /// The stream's client is slow, so its events must be held back.
    case watchPaused(WatchStreamID)
    /// The stream's client has caught up with what was sent.
    case watchResumed(WatchStreamID)
    /// The stream's client must move to another member. `watchFailed` follows its last responses.
    case watchDismissed(WatchStreamID, EtcdError)
    /// The stream ended.
    case watchClosed(WatchStreamID)
    /// A frame arrived on the main link to a peer.
    case peerFrame(MemberID, [UInt8])
    /// The main link to a peer is up.
    case peerConnected(MemberID)
    /// A peer's profile, delivered before `peerConnected`.
    case peerProfile(MemberID, PeerProfile)
    /// A peer's record of this member's data directory, delivered before `peerConnected` and before
    /// any of the peer's frames.
    case directoryRecord(DirectoryRecord)
    /// A periodic reading of the wall clock, in microseconds since 1970.
    case wallClock(Microseconds)
    /// The main link to a peer broke.
    case peerDisconnected(MemberID)
    /// The peer's process has exited: its port refuses connections.
    case peerProcessGone(MemberID)
    /// A disk operation completed.
    case diskCompleted(DiskCompletion)
    /// A check of the data directory has found a needed file damaged or missing.
    indirect case fileDamaged(FileDamage)
    /// Writing a snapshot of this member's state succeeded or failed.
    case snapshotWritten(SnapshotOutcome)
    /// The transfer that `sendSnapshot` began in this term has ended.
    indirect case snapshotSent(to: MemberID, term: Term, SnapshotDelivery)
    /// A snapshot was received from the leader of this term. Its file is durable under its final
    /// name.
    case snapshotReceived(LoadedSnapshot, from: MemberID, term: Term)
    /// A `StoreJob` has applied a large entry.
    indirect case forkApplied(AppliedFork)
    /// Transfer leadership to this member, or to the most suitable one.
    case transferLeadership(to: MemberID?)
    /// The process is about to exit, so it transfers leadership and does not take it back.
    case shuttingDown
    /// A restored cluster has superseded this one. Clients get this notice from now on.
    case fenced(notice: String)
}

/// A successful response to a request.
public struct ClientResponse: Sendable {
    /// The consensus step that a request waited for, apart from scheduling.
    public enum Wait: Sendable {
        /// The request did not wait.
        case none
        /// The request waited for this entry to be committed and applied.
        case entry(LogIndex)
        /// The request waited for a read round that ended at this time, and then for apply to catch
        /// up.
        case round(endedAt: Microseconds)
    }
    /// The ID of the request.
    public let request: RequestID
    /// The encoded response message.
    public let message: [UInt8]
    /// The consensus step that the request waited for.
    public let wait: Wait
}

/// The indexes that a member's log has reached.
public struct LogProgress: Equatable, Sendable {
    /// The index of the last entry.
    public var last: LogIndex
    /// The last index that is durable on this member's disk.
    public var durable: LogIndex
    /// The highest index known to be committed.
    public var committed: LogIndex
    /// The index of the last applied entry.
    public var applied: LogIndex

    /// Creates a progress report from its indexes.
    public init(last: LogIndex, durable: LogIndex, committed: LogIndex, applied: LogIndex) {
        self.last = last
        self.durable = durable
        self.committed = committed
        self.applied = applied
    }
}

/// An action that the shell must perform. Rare, large cases are indirect, because every turn has an
/// array of effects whose elements are as large as the largest case.
public enum ReplicaEffect: Sendable {
    /// Send responses. All responses of one event are batched, after its other effects.
    case respond([ClientResponse])
    /// Respond with a range that is too large to read at once. Read it in steps on any thread, from
    /// this view and later ones (`view()`).
    indirect case readRange(RequestID, LargeResponse, StoreView)
    /// Respond to a request with an error.
    case fail(RequestID, RequestFailure)
    /// Send a frame over the main link; drop it if the link is down.
    case sendPeer(to: MemberID, frame: [UInt8])
    /// Close the link, because the peer violated the protocol.
    case peerFault(MemberID, PeerFault)
    /// Execute a disk operation and report `diskCompleted`.
    case disk(DiskOperation)
    /// Send a message on a watch stream.
    case watchResponse(WatchStreamID, WatchMessage)
    /// End the watch stream with this error.
    case watchFailed(WatchStreamID, EtcdError)
    /// Write a snapshot in the background and report `snapshotWritten`.
    indirect case writeSnapshot(SnapshotJob)
    /// Run a job on another thread, and report the event that it returns.
    case runStoreJob(StoreJob)
    /// Stream a snapshot file to a peer and report `snapshotSent`.
    case sendSnapshot(to: MemberID, file: String, term: Term)
    /// End the transfer to this peer. Its result need not be reported.
    case cancelSnapshot(to: MemberID)
    /// A file of the data directory is damaged or missing, and the member replaces it.
    indirect case repairing(LogError)
    /// The member has replaced all files that it has found damaged.
    case repaired
    /// Close the link and log it, because the peer's release does not support the cluster version.
    case peerTooOld(MemberID)
    /// The leader has changed, or is now unknown.
    case leaderChanged(leader: MemberID?, term: Term)
    /// This leader has begun a transfer to a voter with a higher priority.
    case transferringToPreferred(MemberID)
    /// The membership, a member's attributes, the alarms or the cluster version changed.
    case membersChanged
    /// This member has requested an automatic compaction.
    case compacting(Compaction)
    /// A corruption alarm has stopped this member from serving, for this reason. Nil means that it
    /// serves again.
    case corruptionAlarmChanged(String?)
    /// The disk is too full for another log segment. Nil means that it has space again.
    case diskSpaceChanged(shortage: DiskError?)
    /// Whether a log write has been outstanding for an election timeout.
    case diskStalled(Bool)
    /// This member is behind its cluster, for this reason. Nil means that it no longer is.
    case behindChanged(String?)
    /// Validate the values of a permitted write on another thread, then fail or resubmit it.
    indirect case validate(ClientRequest)
    /// Resubmit a write that was not applied, because its validation rules changed after it was
    /// validated.
    indirect case revalidate(ClientRequest)
    /// Changes that were made while authentication is enabled.
    case audit([AuditedEntry])
    /// The member cannot continue.
    case stop(ReplicaFailure)
}

/// The reason why a member cannot continue.
public enum ReplicaFailure: Error, Equatable, Sendable, CustomStringConvertible {
    /// The log has an I/O error or is corrupt.
    case log(LogError)
    /// The leader's log has a different history.
    case diverged(index: LogIndex, leader: MemberID)
    /// The data directory was rolled back to an older copy.
    case staleDirectory(lastIndex: LogIndex, heldIndex: LogIndex)
    /// A committed entry cannot be decoded or is not supported.
    case unreadableEntry(index: LogIndex, reason: String)

    /// The cause and the remedy.
    public var description: String {
        switch self {
        case .log(let error): error.description
        case .diverged(let index, let leader):
            """
            entry \(index) differs from the entry of the same term on leader \
            \(String(leader, radix: 16)); remove this member from the cluster and add it again \
            with an empty data directory
            """
        case .staleDirectory(let lastIndex, let heldIndex):
            """
            the data directory is an older copy: this member has since \
            \(lastIndex < heldIndex ? "held entry \(heldIndex)" : "run on a newer one"), so votes and \
            acknowledgements are lost; restore the newest directory, or replace the member with \
            `kvctl member replace NAME`
            """
        case .unreadableEntry(let index, let reason):
            """
            cannot apply entry \(index): \(reason); start this member with the release that its \
            leader runs
            """
        }
    }
}
