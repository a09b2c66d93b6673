import DurableLog
import EtcdWire
import KVCore
import RaftCore

/// A client's unary call.
public struct ClientRequest: Sendable {
    /// The calls that reach the replica.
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
        /// Replaces the membership: the body is a `MembershipRecord` that differs from the present
        /// one by one voter at most. Only the leader takes it; the answer is an empty message.
        case changeMembership
        /// Cluster.MemberAdd, MemberRemove, MemberUpdate or MemberPromote.
        case member(MembershipChange.Kind)
        /// Maintenance.MoveLeader.
        case moveLeader
        /// Maintenance.Alarm.
        case alarm
        /// One of the calls about users and roles.
        case auth(AuthCall)
        /// One of the calls about what the store remembers.
        case memory(MemoryCall)
        /// Waits until the member has applied all that was committed when the call came; the
        /// answer is an empty message. For health checks.
        case barrier
        /// Looks a key up in what this member has; the answer is an empty message. For health checks.
        case probe
    }
    /// Names the call in the answer.
    public var id: RequestID
    /// Which call.
    public var kind: Kind
    /// The request message.
    public var body: [UInt8]
    /// Who calls; nil for nobody, who may do nothing once users count.
    public var principal: Principal?
    /// What the entry says of the caller besides, as `EntryExtras` has it.
    public var extras: [UInt8]
    /// How long the client waits for the answer, counted from the event; nil if it didn't say.
    public var timeoutMicroseconds: Microseconds?
    /// The connection that it came from. Connections share the member's time equally.
    public var client: ClientID = 0
    /// Set when the shell hands the request in again after `validate`.
    public var isValidated: Bool = false
    /// Whether apply has sent it back, because a validation rule had changed.
    var isRevalidation: Bool = false
    /// How long it has waited for a cluster version; that counts against its deadline.
    var waitedMicroseconds: Microseconds = 0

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
}

/// Why a call failed.
public struct RequestFailure: Error, Equatable, Sendable {
    /// Code and text as etcd has them.
    public var error: EtcdError
    /// What an operator wants to know beyond that; empty when the text says it all.
    public var detail: String
    /// What logs and traces show instead of the error's text, if that may quote a value.
    public var redactedMessage: String?

    /// Creates a failure.
    public init(_ error: EtcdError, detail: String = "") {
        self.error = error
        self.detail = detail
    }
}

/// What the shell tells a replica.
public enum ReplicaEvent: Sendable {
    /// The shell is ready to carry out effects.
    case start
    /// `nextDeadline` has come.
    case timer
    /// Clients called; all requests that were complete at once make one batch.
    case requests([ClientRequest])
    /// A client no longer waits for the answer.
    case cancelled(RequestID)
    /// The client holds too many unsent responses: its requests wait.
    case clientPaused(ClientID)
    /// The paused client has read its responses, or is gone.
    case clientResumed(ClientID)
    /// Whether the memory budget is used up. Large reads and watch catch-up wait while it is.
    case memoryFull(Bool)
    /// A message on a watch stream, and whose stream it is.
    case watch(WatchStreamID, [UInt8], Principal? = nil)
    /// The stream's client is slow: hold its events back.
    case watchPaused(WatchStreamID)
    /// The stream's client has caught up with what was sent.
    case watchResumed(WatchStreamID)
    /// The stream ended.
    case watchClosed(WatchStreamID)
    /// A frame arrived on the main link to a peer.
    case peerFrame(MemberID, [UInt8])
    /// The main link to a peer is up.
    case peerConnected(MemberID)
    /// What a peer says of itself, before its link counts as up.
    case peerProfile(MemberID, PeerProfile)
    /// What a peer has on record of this member's directory; before its link counts as up, and before any
    /// frame of the peer's.
    case directoryRecord(DirectoryRecord)
    /// What the clock on the wall says, in microseconds since 1970; now and then.
    case wallClock(Microseconds)
    /// The main link to a peer broke.
    case peerDisconnected(MemberID)
    /// The peer has no process: its port refuses connections.
    case peerProcessGone(MemberID)
    /// A disk operation ended.
    case diskCompleted(DiskCompletion)
    /// A snapshot of this member's state was written, or could not be.
    case snapshotWritten(SnapshotOutcome)
    /// A snapshot was streamed to a peer, or could not be.
    case snapshotSent(to: MemberID, succeeded: Bool)
    /// A snapshot was received from a leader of this term; its file is durable under its name.
    case snapshotReceived(LoadedSnapshot, from: MemberID, term: Term)
    /// A `StoreJob` has applied a large entry.
    indirect case forkApplied(AppliedFork)
    /// Hand leadership to this member, or to the best one.
    case transferLeadership(to: MemberID?)
    /// The process is about to exit: hand leadership over, and do not ask for it back.
    case shuttingDown
    /// A restored cluster has superseded this one. Clients get this notice from now on.
    case fenced(notice: String)
}

/// The response message to a call.
public struct Answer: Sendable {
    /// What the call waited for, besides its turn.
    public enum Wait: Sendable {
        /// Nothing.
        case none
        /// That this entry was committed and applied.
        case entry(LogIndex)
        /// That the leader still led, which was known then, and that this member had caught up.
        case round(endedAt: Microseconds)
    }
    /// The call.
    public let request: RequestID
    /// The message.
    public let message: [UInt8]
    /// What became of the time until now.
    public let wait: Wait
}

/// How far a member's log has come.
public struct LogProgress: Equatable, Sendable {
    /// Its last entry.
    public var last: LogIndex
    /// The last that this member's disk has for certain.
    public var durable: LogIndex
    /// The last that it knows to be committed.
    public var committed: LogIndex
    /// The last that it has applied.
    public var applied: LogIndex

    /// Creates one.
    public init(last: LogIndex, durable: LogIndex, committed: LogIndex, applied: LogIndex) {
        self.last = last
        self.durable = durable
        self.committed = committed
        self.applied = applied
    }
}

/// What a replica wants done. The rare ones with much in them are indirect: there is an array of
/// effects for every turn, and each place in it is as large as the largest.
public enum ReplicaEffect: Sendable {
    /// Answer calls. Those that one event answers come together, behind its other effects.
    case respond([Answer])
    /// Answer a call with a range that is too large to be read at once: read it in steps, from this
    /// view and later ones (`view()`), on any thread.
    indirect case readRange(RequestID, LargeResponse, StoreView)
    /// Answer a call with an error.
    case fail(RequestID, RequestFailure)
    /// Send a frame over the main link; drop it if the link is down.
    case sendPeer(to: MemberID, frame: [UInt8])
    /// The peer sent what no member sends: close the link.
    case peerFault(MemberID, PeerFault)
    /// Carry out disk calls and report `diskCompleted`.
    case disk(DiskOperation)
    /// Send a message on a watch stream.
    case watchResponse(WatchStreamID, WatchMessage)
    /// The watch stream's client broke the protocol: end the stream.
    case watchFailed(WatchStreamID, EtcdError)
    /// Write a snapshot in the background and report `snapshotWritten`.
    indirect case writeSnapshot(SnapshotJob)
    /// Run a job on another thread, and report the event that it returns.
    case runStoreJob(StoreJob)
    /// Stream a snapshot file to a peer and report `snapshotSent`.
    case sendSnapshot(to: MemberID, file: String, term: Term)
    /// The peer runs a program that can't follow the cluster: close the link, and say so.
    case peerTooOld(MemberID)
    /// Another member leads, or none is known to.
    case leaderChanged(leader: MemberID?, term: Term)
    /// This leader has begun a transfer to a voter with a higher priority.
    case transferringToPreferred(MemberID)
    /// The members, what they say of themselves, or what they all go by changed.
    case membersChanged
    /// The history is being compacted without anybody having asked for it.
    case compacting(Compaction)
    /// This member's data may be wrong, so that it serves nothing, and why; nil when it serves again.
    case doubtChanged(String?)
    /// The disk is too full for a further segment of the log; nil: there is room again.
    case roomChanged(shortage: DiskError?)
    /// A write to the log has been outstanding for an election timeout; false: no longer.
    case diskStalled(Bool)
    /// Validate the values of a permitted write on another thread, then fail it or hand it in again.
    indirect case validate(ClientRequest)
    /// The rules that a write was checked with have changed, and it wasn't made: hand it in again.
    indirect case checkAgain(ClientRequest)
    /// Changes that were made while authentication is enabled.
    case audit([AuditedEntry])
    /// The member can't go on.
    case stop(ReplicaFailure)
}

/// Why a member can't go on.
public enum ReplicaFailure: Error, Equatable, Sendable, CustomStringConvertible {
    /// The log failed or is damaged.
    case log(LogError)
    /// The leader's log tells another history.
    case diverged(index: LogIndex, leader: MemberID)
    /// The data directory is an older copy of itself.
    case outdatedDirectory(lastIndex: LogIndex, heldIndex: LogIndex)
    /// A committed entry can't be understood.
    case unreadableEntry(index: LogIndex, reason: String)

    /// The cause and the remedy.
    public var description: String {
        switch self {
        case .log(let error): error.description
        case .diverged(let index, let leader):
            """
            entry \(index) differs from the one that leader \(String(leader, radix: 16)) has under \
            the same term; remove this member from the cluster and add it again with an empty \
            data directory
            """
        case .outdatedDirectory(let lastIndex, let heldIndex):
            """
            the data directory is an older copy: it ends with entry \(lastIndex), and this member has held \
            \(heldIndex) since, or has run on a newer copy. What it promised then is gone. Bring the newest \
            directory back, or replace the member: `kvctl member replace NAME`
            """
        case .unreadableEntry(let index, let reason):
            """
            entry \(index) can't be applied: \(reason); start a version that knows it, the same \
            that its leader runs
            """
        }
    }
}
