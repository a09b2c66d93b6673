import MartletDurableLog
import MartletRaftCore

/// Combines Raft's entry metadata with the payloads, and sends them to the disk and to peers.
///
/// Invariant: a message that depends on a write is sent only after that write is durable.
struct Replicator: ~Copyable {
    private struct SentAppend {
        let term: Term
        let append: Message.Append
        let frame: [UInt8]

        func matches(_ append: Message.Append, in term: Term) -> Bool {
            term == self.term && append == self.append
        }
    }

    /// The messages that wait for a write, with that write's token.
    private var waitingForDisk: [(token: UInt64, messages: [Message])] = []
    /// The payloads of the append being handled.
    var received: (first: LogIndex, bytes: [[UInt8]])?
    /// The payloads read from disk for a lagging peer.
    private var readBack: (peer: MemberID, first: LogIndex, bytes: [[UInt8]])?
    /// The append that was encoded last, and its frame.
    private var lastAppend: SentAppend?
    private var logReads: [UInt64: (peer: MemberID, range: ClosedRange<LogIndex>)] = [:]
    private var nextLogRead: UInt64 = 1
    private var lastLogActivity: Microseconds
    /// Whether the marker follows the last batch without a delay, because the process is stopping.
    var marksAtOnce: Bool = false

    init(startedAt time: Microseconds) { lastLogActivity = time }

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        guard node.log.wantsMarker else { return .max }
        return lastLogActivity + (marksAtOnce ? 0 : node.settings.idleMarkerMicroseconds)
    }

    // MARK: - To the disk

    func writeMarkerIfIdle(_ node: inout NodeState) {
        if node.now >= nextDeadline(node) { node.log.writeMarker() }
    }

    mutating func write(
        _ persist: Persist, _ node: inout NodeState, _ snapshots: inout SnapshotManager
    ) {
        lastLogActivity = node.now
        if let truncation = persist.truncation { node.tail.truncate(to: truncation) }
        if let reset = persist.reset { node.tail.reset(firstIndex: reset.position.index + 1) }
        var append = DurableLog.Append(
            vote: persist.hardState.map { RecordedVote(term: $0.term, vote: $0.vote ?? 0) },
            reset: persist.reset.map { snapshots.base(at: $0.position) },
            truncation: persist.truncation)
        if let range = persist.entries {
            keepReceived(range, &node)
            append.entries.reserveCapacity(range.count)
            for index in range {
                guard let bytes = node.tail[index] else {
                    preconditionFailure(
                        "the payload of entry \(index) was evicted before it was written")
                }
                snapshots.noteLogged(byteCount: bytes.count)
                append.entries.append(
                    LogEntry(index: index, term: node.core.term(at: index)!, bytes: bytes))
            }
        }
        if !persist.thenSend.isEmpty {
            waitingForDisk.append((persist.token, persist.thenSend))
        }
        node.log.append(append, token: persist.token, commitIndex: node.core.commitIndex)
    }

    /// Adds the received payloads that a follower is about to write to the tail. A leader's own
    /// entries are already there.
    private mutating func keepReceived(_ range: ClosedRange<LogIndex>, _ node: inout NodeState) {
        guard let received, !received.bytes.isEmpty else { return }
        let last = received.first + LogIndex(received.bytes.count) - 1
        guard range.overlaps(received.first...last) else { return }
        let kept = range.clamped(to: received.first...last)
        node.tail.truncate(to: kept.lowerBound - 1)
        for index in kept {
            node.tail.append(received.bytes[Int(index - received.first)], at: index)
        }
    }

    mutating func becameDurable(_ token: UInt64, _ node: inout NodeState) {
        while let first = waitingForDisk.first, first.token <= token {
            for message in first.messages { send(message, &node) }
            waitingForDisk.removeFirst()
        }
        node.core.step(.persisted(token: token), now: node.now)
    }

    // MARK: - To peers

    mutating func send(_ message: Message, _ node: inout NodeState) {
        guard let frame = frame(of: message, node) else { return }
        node.effects.append(.sendPeer(to: message.to, frame: frame))
    }

    /// Encodes a message, or returns nil if its entries have since been compacted; the peer then
    /// rejects a later append. Up-to-date followers get the same entries, so those are encoded only
    /// once.
    private mutating func frame(of message: Message, _ node: borrowing NodeState) -> [UInt8]? {
        guard case .append(let append) = message.body, !append.entries.isEmpty else {
            return PeerCodec.encode(.raft(message, entryBytes: []))
        }
        // Avoid `if let`, which would copy the append.
        if lastAppend?.matches(append, in: message.term) == true { return lastAppend?.frame }
        var entryBytes: [[UInt8]] = []
        entryBytes.reserveCapacity(append.entries.count)
        for index in append.previous.index + 1...append.lastIndex {
            guard let bytes = node.tail[index] ?? readBackBytes(index, for: message.to) else {
                return nil
            }
            entryBytes.append(bytes)
        }
        let frame = PeerCodec.encode(.raft(message, entryBytes: entryBytes))
        lastAppend = SentAppend(term: message.term, append: append, frame: frame)
        return frame
    }

    private func readBackBytes(_ index: LogIndex, for peer: MemberID) -> [UInt8]? {
        guard let readBack, readBack.peer == peer, index >= readBack.first,
            index < readBack.first + LogIndex(readBack.bytes.count)
        else { return nil }
        return readBack.bytes[Int(index - readBack.first)]
    }

    mutating func readLog(
        _ range: ClosedRange<LogIndex>, for peer: MemberID, _ node: inout NodeState
    ) {
        let request = nextLogRead
        nextLogRead += 1
        logReads[request] = (peer, range)
        node.log.read(range, request: request)
    }

    /// Holds entries that were read for a peer until `endReadBack`; false if none were requested.
    mutating func beginReadBack(
        _ request: UInt64, entries: [LogEntry], _ node: inout NodeState
    ) -> Bool {
        guard let (peer, range) = logReads.removeValue(forKey: request) else { return false }
        readBack = (peer, range.lowerBound, entries.map(\.bytes))
        node.core.step(.logRead(for: peer, range: range), now: node.now)
        return true
    }

    mutating func endReadBack() { readBack = nil }
}
