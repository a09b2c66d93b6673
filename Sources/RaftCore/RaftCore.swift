// RaftCore: consensus as a value type.
//
// `Raft` implements the algorithm of Ongaro's thesis ("Consensus: Bridging Theory and Practice",
// 2014) as a state machine without I/O, clocks or threads. Its only randomness is a seeded stream.
// `step`, `propose` and `read` take input, and `flush` returns the resulting effects. A shell
// (`Replica`, inside a server or the simulator) executes the effects and reports their results.
//
// Guarantees
// - Election safety, log matching and leader completeness (thesis 3.4–3.6), also across
//   single-server membership changes (chapter 4).
// - A message that depends on a write exists only inside that write's `Persist` effect. The leader
//   sends entries without waiting for its own write, and treats its disk as one more match index
//   (thesis 10.2.1).
// - Entries form a hash chain. A follower whose chain differs from its leader's at the same index
//   and term reports this, instead of silently keeping a different history.
//
// Limits
// - It sees only the size and digest of an entry. `Replica` owns the payloads.
// - Reads use numbered ReadIndex rounds and never a leader lease, which fast failover on evidence
//   (see `Raft+Election.swift`) would make unsafe.
// - Joint consensus is not implemented, so one server changes at a time.
//
// Time is measured in microseconds on the member's monotonic clock. Only differences matter.

/// A member's identity: unique in the cluster's whole history, never reused, never zero.
public typealias MemberID = UInt64
/// A Raft term (thesis 3.3). Zero is before the first election.
public typealias Term = UInt64
/// A position in the replicated log. The first entry has index 1.
public typealias LogIndex = UInt64
/// A point in time or a duration on the member's monotonic clock, in microseconds.
public typealias Microseconds = UInt64

/// Uniquely identifies a prefix of the log.
public struct LogPosition: Equatable, Hashable, Sendable {
    /// The index of the prefix's last entry.
    public var index: LogIndex
    /// The term of the prefix's last entry.
    public var term: Term
    /// The hash of all entries in the prefix: h(previous chain, index, term, payload digest).
    public var chain: UInt64

    /// Creates a position.
    public init(index: LogIndex, term: Term, chain: UInt64) {
        self.index = index
        self.term = term
        self.chain = chain
    }

    /// The position before the first entry.
    public static let zero = LogPosition(index: 0, term: 0, chain: 0)
    /// The log base of a member that joins a cluster. It matches no other log, so the leader must
    /// send a snapshot.
    public static let joining = LogPosition(index: 0, term: 0, chain: 1)
}

/// The part of a member's state that must survive a crash besides its log (thesis 3.8).
public struct HardState: Equatable, Sendable {
    /// The latest term the member has seen.
    public var term: Term
    /// The candidate that the member voted for in that term.
    public var vote: MemberID?

    /// Creates a hard state.
    public init(term: Term, vote: MemberID?) {
        self.term = term
        self.vote = vote
    }
}

/// The prefix of the log that a snapshot replaces, with the configuration in effect at its end.
public struct SnapshotMark: Equatable, Sendable {
    /// The last entry that the snapshot covers.
    public var position: LogPosition
    /// The cluster's configuration at that point (thesis 5.1: it is part of the snapshot).
    public var configuration: Configuration

    /// Creates a mark.
    public init(position: LogPosition, configuration: Configuration) {
        self.position = position
        self.configuration = configuration
    }
}

/// A member's timeouts and flow-control limits.
public struct RaftSettings: Equatable, Sendable {
    /// The interval between a leader's heartbeats.
    public var heartbeatIntervalMicroseconds: Microseconds = 100_000
    /// How long a follower waits for its leader, and a leader for a quorum. After a failed election
    /// the wait is drawn from [1, 2) times this.
    public var electionTimeoutMicroseconds: Microseconds = 1_000_000
    /// The maximum number of unacknowledged appends per peer.
    ///
    /// A small window makes entries accumulate into larger messages, which cost less CPU (64
    /// connections with one put each: 87 µs per put with a window of 256, 73 µs with 4). With a
    /// window of 1, an entry for a distant peer would wait a whole round trip before being sent.
    public var maxInflightMessages = 4
    /// The maximum number of unacknowledged entry bytes per peer.
    public var maxInflightBytes = 8 << 20
    /// The maximum number of entry bytes in one append. A larger entry is sent alone.
    public var maxMessageBytes = 512 << 10
    /// The maximum number of entries in one append.
    public var maxMessageEntries = 4_096
    /// The total size of uncommitted entries at which a leader rejects proposals.
    public var maxUncommittedBytes = 64 << 20
    /// The maximum number of read batches that wait for a round. Further ones fail.
    public var maxPendingReads = 4_096
    /// The read rate at which the leader sends read rounds to only a quorum of the voters.
    public var manyReadsPerSecond = 8_000
    /// How long reads wait for that quorum before the round is sent to all voters.
    public var readQuorumTimeoutMicroseconds: Microseconds = 10_000
    /// The payload size of the no-op entry that a new leader appends.
    public var noOpByteCount: UInt32 = 0
    /// The payload digest of the no-op entry.
    public var noOpDigest: UInt64 = 0

    /// Creates the default settings, which match etcd's where it has an equivalent.
    public init() {}
}
