import MartletRaftCore

/// A client's write that has not been applied yet.
struct PendingWrite {
    /// The request to respond to.
    let request: RequestID
    /// The encoded entry, or nil for a membership change, which is never retried.
    let entry: [UInt8]?
    /// The estimated work of applying it.
    let work: Int
    let isBulk: Bool
    fileprivate var holdsWindow: Bool = true
    /// When the client stops waiting; 0 once it has cancelled. The write is not sent after that.
    fileprivate(set) var wantedUntil: Microseconds = 0
    /// The term of the leader that the write was sent to, or nil while no leader can commit it.
    var sentTerm: Term?
    /// Whether a snapshot was installed since the write was sent. If so, the snapshot may include
    /// its entry.
    var mayBeInSnapshot: Bool = false
    /// Whether a leader has rejected the write.
    var wasRejected: Bool = false
    /// The peer URLs of a member to be added, which identify that member in the response.
    var addedURLs: [String]?

    /// Creates a write that has not been sent to a leader.
    init(request: RequestID, entry: [UInt8], work: Int, isBulk: Bool) {
        self.request = request
        self.entry = entry
        self.work = work
        self.isBulk = isBulk
    }

    /// Creates a membership change that was sent to the leader of a term.
    init(request: RequestID, proposedIn term: Term) {
        self.request = request
        entry = nil
        work = 0
        isBulk = false
        sentTerm = term
    }

    /// Records that the last attempt had no effect, and never will.
    mutating func markRejected() {
        sentTerm = nil
        mayBeInSnapshot = false
        wasRejected = true
    }
}

/// The pending writes, by sequence number. At its deadline, a write fails with an unknown outcome,
/// or definitely if no leader accepted it.
struct PendingWrites: ~Copyable {
    private var requests: DeadlineTable<PendingWrite>
    /// The sequence number of each write, by request ID.
    private var numbers: NumberedRing<UInt64> = NumberedRing(firstNumber: 1)
    /// The total work of the small and of the bulk writes.
    private(set) var work: (small: Int, bulk: Int) = (0, 0)

    /// - Parameter firstSequence: A random number, so that a rejection sent to an earlier process
    ///   of this member matches no write.
    init(firstSequence: UInt64) { requests = DeadlineTable(firstNumber: firstSequence) }

    var count: Int { requests.count }

    var nextSequence: UInt64 { requests.nextNumber }

    mutating func add(_ write: consuming PendingWrite, deadline: RequestDeadline) {
        charge(write.work, isBulk: write.isBulk)
        write.wantedUntil = deadline.time
        numbers.insert(requests.nextNumber, at: write.request)
        _ = requests.add(write, deadline: deadline)
    }

    /// Keeps a request's write from being sent from now on. Returns whether a leader may have it.
    mutating func cancel(_ request: RequestID) -> Bool {
        guard let sequence = numbers[request] else { return false }
        requests.update(sequence) { $0.wantedUntil = 0 }
        return requests[sequence]?.sentTerm != nil
    }

    subscript(sequence: UInt64) -> PendingWrite? { requests[sequence] }

    mutating func update(_ sequence: UInt64, _ change: (inout PendingWrite) -> Void) {
        requests.update(sequence, change)
    }

    mutating func remove(_ sequence: UInt64) -> PendingWrite? {
        guard let write = requests.remove(sequence) else { return nil }
        _ = numbers.remove(write.request)
        if write.holdsWindow { charge(-write.work, isBulk: write.isBulk) }
        return write
    }

    /// The sequence numbers of the pending writes, in ascending order.
    var sequences: [UInt64] { requests.numbers }

    /// No deadline passes before this.
    var nextDeadline: Microseconds? { requests.nextDeadline }

    /// Removes and returns a write whose deadline has passed.
    mutating func removeExpired(now: Microseconds) -> PendingWrite? {
        guard let write = requests.removeExpired(now: now)?.call else { return nil }
        _ = numbers.remove(write.request)
        if write.holdsWindow { charge(-write.work, isBulk: write.isBulk) }
        return write
    }

    /// Releases the window of all sent writes. They may have been lost, and other writes must not
    /// wait for their deadlines.
    mutating func releaseWindowsOfSent() {
        for sequence in sequences {
            guard let write = requests[sequence], write.sentTerm != nil, write.holdsWindow else {
                continue
            }
            charge(-write.work, isBulk: write.isBulk)
            requests.update(sequence) { $0.holdsWindow = false }
        }
    }

    private mutating func charge(_ amount: Int, isBulk: Bool) {
        if isBulk { work.bulk += amount } else { work.small += amount }
    }
}
