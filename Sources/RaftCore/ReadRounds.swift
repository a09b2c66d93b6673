/// The reads that wait for confirmation that this member was still the leader after they arrived
/// (thesis 6.4).
///
/// Round n of a term covers the reads received before n was sent. Appends and heartbeats carry the
/// newest n, and their responses echo it. Once a quorum of voters has echoed at least n, no other
/// leader can have committed anything before those reads arrived. Round numbers restart in each
/// term, and responses of other terms are dropped before they get here.
struct ReadRounds: Equatable, Sendable {
    struct Read: Equatable, Sendable {
        var context: UInt64
        /// The member that requested the read index: the leader itself or a follower.
        var origin: MemberID
        /// The number of client reads in the batch.
        var calls: Int
        var index: LogIndex
        /// When the leader received the request.
        var receivedAt: Microseconds
    }
    private struct Waiting: Equatable, Sendable {
        var round: UInt64
        var read: Read
    }

    /// The newest round sent.
    private(set) var current: UInt64 = 0
    /// The number of client reads since the last heartbeat.
    private(set) var callsSinceHeartbeat = 0
    /// The reads that no round covers yet.
    private(set) var unsent: [Read] = []
    private var waiting: [Waiting] = []

    var count: Int { unsent.count + waiting.count }

    mutating func add(_ read: Read) {
        unsent.append(read)
        callsSinceHeartbeat += read.calls
    }

    /// Starts a round for all unsent reads and returns its number, or nil if there are none.
    mutating func begin() -> UInt64? {
        guard !unsent.isEmpty else { return nil }
        current += 1
        for read in unsent { waiting.append(Waiting(round: current, read: read)) }
        unsent.removeAll(keepingCapacity: true)
        return current
    }

    /// Starts a round without reads, so that the responses to a heartbeat can be distinguished from
    /// earlier ones.
    mutating func beginHeartbeat() {
        current += 1
        callsSinceHeartbeat = 0
    }

    /// The arrival time of the oldest read that waits for its round.
    var oldestSince: Microseconds? { waiting.first?.read.receivedAt }

    /// Removes and returns the reads whose round is confirmed.
    mutating func confirm(through round: UInt64) -> [Read] {
        let done = waiting.prefix { $0.round <= round }.map(\.read)
        waiting.removeFirst(done.count)
        return done
    }

    /// Removes and returns all reads, when leadership ends.
    mutating func removeAll() -> [Read] {
        let all = waiting.map(\.read) + unsent
        self = ReadRounds()
        return all
    }
}
