/// Tracks how much of the log is durable while writes are in flight.
///
/// It prevents this ABA race:
///
/// 1. Entry 5 of term 2 is written with token 1.
/// 2. A leader of term 3 truncates and replaces it, with token 2.
/// 3. A leader of term 4 restores the entry of term 2, with token 3.
/// 4. Token 1 completes. The in-memory log has the entry that token 1 wrote, but after a crash the
///    disk may have the entry of term 3.
///
/// A truncation therefore lowers the index that each write in flight makes durable, and no
/// comparison of terms is needed.
struct DurabilityQueue: Equatable, Sendable {
    private struct Write: Equatable, Sendable {
        var token: UInt64
        var lastIndex: LogIndex
    }
    private var writes: [Write] = []
    private(set) var nextToken: UInt64 = 1
    /// The last index that is durable and that no pending write truncates.
    private(set) var durableIndex: LogIndex
    /// The last index that was submitted to the disk.
    private(set) var handedIndex: LogIndex
    private(set) var completedToken: UInt64 = 0
    /// The token of the write that carries the newest term and vote.
    private var hardStateToken: UInt64 = 0

    /// The token of the write that recovery makes.
    static let recoveryToken: UInt64 = 1

    /// Creates the queue for a recovered log that ends at `lastIndex`. Recovery is rewriting the
    /// entries after `durableIndex`, and the newest term and vote.
    init(durableIndex: LogIndex, lastIndex: LogIndex) {
        self.durableIndex = durableIndex
        self.handedIndex = durableIndex
        let token = begin(lastIndex: lastIndex, carriesHardState: true)
        precondition(token == Self.recoveryToken, "the recovery write must be the first write")
    }

    var isIdle: Bool { writes.isEmpty }
    var isHardStateDurable: Bool { hardStateToken <= completedToken }

    /// Records that the log now ends at `index`. Returns whether the truncation must be written to
    /// disk.
    mutating func truncate(to index: LogIndex) -> Bool {
        for position in writes.indices {
            writes[position].lastIndex = min(writes[position].lastIndex, index)
        }
        durableIndex = min(durableIndex, index)
        guard index < handedIndex else { return false }
        handedIndex = index
        return true
    }

    /// Records that a snapshot replaces the whole log.
    mutating func reset(to index: LogIndex) {
        for position in writes.indices { writes[position].lastIndex = 0 }
        durableIndex = 0
        handedIndex = index
    }

    /// Registers a write that extends the log to `lastIndex`, and returns its token.
    mutating func begin(lastIndex: LogIndex, carriesHardState: Bool) -> UInt64 {
        let token = nextToken
        nextToken += 1
        handedIndex = lastIndex
        if carriesHardState { hardStateToken = token }
        writes.append(Write(token: token, lastIndex: lastIndex))
        return token
    }

    /// Records that a write and all earlier writes have completed.
    mutating func complete(token: UInt64) {
        precondition(token < nextToken, "a write completed that was never started")
        guard token > completedToken else { return }
        completedToken = token
        let done = writes.prefix { $0.token <= token }
        for write in done { durableIndex = max(durableIndex, write.lastIndex) }
        writes.removeFirst(done.count)
    }
}
