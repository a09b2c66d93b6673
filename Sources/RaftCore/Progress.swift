import MartletBounds

/// A leader's view of one peer's log.
struct Progress: Equatable, Sendable {
    enum Mode: Equatable, Sendable {
        /// The match index is unknown, so the leader sends one append at a time.
        case probe(awaitingResponse: Bool)
        /// The logs match up to `match`, and appends are pipelined.
        case replicate
        /// The leader is reading these entries from disk.
        case reading(ClosedRange<LogIndex>)
        /// A snapshot up to this index is being sent.
        case snapshot(LogIndex)
    }

    var mode: Mode = .probe(awaitingResponse: false)
    /// The peer's durable log matches the leader's up to this index. It never decreases within a
    /// term.
    private(set) var match: LogIndex = 0
    /// The first entry that has not been sent.
    var next: LogIndex
    var inflight = InflightWindow()
    /// When the peer last responded in this term.
    var lastContact: Microseconds
    /// The newest read round that the peer has acknowledged.
    var acknowledgedRound: UInt64 = 0
    /// The read round in which the last probe was sent.
    var probeRound: UInt64 = 0
    /// The commit index last sent to the peer.
    var sentCommit: LogIndex = 0
    /// Whether the peer needs commits promptly.
    var wantsCommits = false
    var isConnected = true

    init(next: LogIndex, now: Microseconds) {
        self.next = next
        self.lastContact = now
    }

    /// Records that the peer has all entries up to `index`. Returns false if that was already
    /// known.
    mutating func advanceMatch(to index: LogIndex) -> Bool {
        inflight.acknowledge(through: index)
        next = max(next, index + 1)
        guard index > match else { return false }
        match = index
        return true
    }

    /// Starts probing after the match index or the sent snapshot. If the peer has not matched in
    /// this term, probing continues at `next`: restarting from the beginning of the log would
    /// resend entries that the peer has, or a snapshot.
    mutating func becomeProbe() {
        if case .snapshot(let pending) = mode {
            next = max(match, pending) + 1
        } else if match > 0 {
            next = match + 1
        }
        mode = .probe(awaitingResponse: false)
        inflight.removeAll()
    }

    mutating func becomeReplicate() {
        mode = .replicate
        next = match + 1
        inflight.removeAll()
    }

    mutating func becomeSnapshot(_ index: LogIndex) {
        mode = .snapshot(index)
        inflight.removeAll()
    }
}

/// The appends that a peer has not acknowledged, limited in number and bytes.
struct InflightWindow: Equatable, Sendable {
    private struct Item: Equatable, Sendable {
        var lastIndex: LogIndex
        var byteCount: Int
    }
    private var items: [Item] = []
    private var head = 0
    private(set) var byteCount = 0

    var count: Int { items.count - head }
    var isEmpty: Bool { count == 0 }

    func isFull(_ settings: RaftSettings) -> Bool {
        guard count >= settings.maxInflightMessages || byteCount >= settings.maxInflightBytes else {
            return false
        }
        Bound.inflightWindow.reached()
        return true
    }

    mutating func add(lastIndex: LogIndex, byteCount bytes: Int) {
        items.append(Item(lastIndex: lastIndex, byteCount: bytes))
        byteCount += bytes
    }

    mutating func acknowledge(through index: LogIndex) {
        while head < items.count, items[head].lastIndex <= index {
            byteCount -= items[head].byteCount
            head += 1
        }
        if head == items.count {
            items.removeAll(keepingCapacity: true)
            head = 0
        } else if head > 16, head > items.count / 2 {
            Bound.inflightShortened.reached()
            items.removeFirst(head)
            head = 0
        }
    }

    mutating func removeAll() {
        items.removeAll(keepingCapacity: true)
        head = 0
        byteCount = 0
    }
}
