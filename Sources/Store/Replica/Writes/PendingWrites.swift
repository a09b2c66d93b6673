import RaftCore

/// A client's write on its way through the log.
struct PendingWrite {
    /// Whom to answer.
    let request: RequestID
    /// Nil for a membership change, which is never offered again.
    let entry: [UInt8]?
    /// The estimated work of applying it.
    let work: Int
    let isBulk: Bool
    fileprivate var holdsWindow: Bool = true
    /// The term of the leader that was given it; nil while no leader can commit it.
    var sentTerm: Term?
    /// Whether a snapshot was installed since it was sent. Its entry may then have gone by unseen.
    var mayBeInSnapshot: Bool = false
    /// Whether a leader has refused it.
    var wasRefused: Bool = false
    /// Whether it was taken back from a term that ended without a refusal.
    var wasTakenBack: Bool = false
    /// The peer URLs of a member that is to be added: its answer is about that one.
    var addedURLs: [String]?

    /// A write that nobody was given yet.
    init(request: RequestID, entry: [UInt8], work: Int, isBulk: Bool) {
        (self.request, self.entry, self.work, self.isBulk) = (request, entry, work, isBulk)
    }

    /// A membership change that the leader of a term was given.
    init(request: RequestID, proposedIn term: Term) {
        (self.request, entry, work, isBulk) = (request, nil, 0, false)
        sentTerm = term
    }

    /// The leader that was given it has proved that it did not take it.
    mutating func noteRefused() { (sentTerm, mayBeInSnapshot, wasRefused) = (nil, false, true) }
}

/// Writes by sequence number; a write whose deadline passes is told that its outcome is unknown, or
/// that there is no leader.
struct PendingWrites {
    private var calls: WaitingCalls<PendingWrite>
    /// The work of the small and of the bulk writes among them.
    private(set) var work: (small: Int, bulk: Int) = (0, 0)

    /// Begins at a random number, so that a refusal meant for an earlier life of this member is none
    /// for this one.
    init(firstSequence: UInt64) { calls = WaitingCalls(firstNumber: firstSequence) }

    var count: Int { calls.count }

    var nextSequence: UInt64 { calls.nextNumber }

    mutating func add(_ write: consuming PendingWrite, deadline: CallDeadline) {
        charge(write.work, isBulk: write.isBulk)
        _ = calls.add(write, deadline: deadline)
    }

    subscript(sequence: UInt64) -> PendingWrite? { calls[sequence] }

    mutating func update(_ sequence: UInt64, _ change: (inout PendingWrite) -> Void) {
        calls.update(sequence, change)
    }

    mutating func remove(_ sequence: UInt64) -> PendingWrite? {
        guard let write = calls.remove(sequence) else { return nil }
        if write.holdsWindow { charge(-write.work, isBulk: write.isBulk) }
        return write
    }

    /// The sequences still pending, ascending.
    var sequences: [UInt64] { calls.numbers }

    /// No deadline passes before this.
    var nextDeadline: Microseconds? { calls.nextDeadline }

    /// Takes out a write whose deadline has passed.
    mutating func removeExpired(now: Microseconds) -> PendingWrite? {
        guard let write = calls.removeExpired(now: now)?.call else { return nil }
        if write.holdsWindow { charge(-write.work, isBulk: write.isBulk) }
        return write
    }

    /// The writes that were sent may never be seen again, so others must not wait for their deadlines.
    mutating func releaseWindowsOfSent() {
        for sequence in sequences {
            guard let write = calls[sequence], write.sentTerm != nil, write.holdsWindow else {
                continue
            }
            charge(-write.work, isBulk: write.isBulk)
            calls.update(sequence) { $0.holdsWindow = false }
        }
    }

    private mutating func charge(_ amount: Int, isBulk: Bool) {
        if isBulk { work.bulk += amount } else { work.small += amount }
    }
}
