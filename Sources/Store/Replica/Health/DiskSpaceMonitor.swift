import DurableLog
import KVCore
import RaftCore

/// A full disk.
///
/// The log prepares its segments ahead, so a member knows that it will have no room while it still has
/// most of a segment. It takes no more writes of clients, offers leadership to the others one by one,
/// and looks for room again and again. What is left of the segment serves consensus: votes and the
/// entries of a leader that does have room. When that is used up, too, it acknowledges nothing more
/// and waits; it never fails a write that it began.
struct DiskSpaceMonitor {
    /// When to look for room again, and for somebody who has some.
    private(set) var nextDeadline: Microseconds = .max
    /// Voters that were offered leadership and didn't take it.
    private var offered: [MemberID] = []
    /// Whether the leader was told how far the logs agree since the last look. What it sends behind
    /// that place waits for an answer there, and isn't sent over and over.
    private var hasToldLeader = false

    mutating func peerConnected() { hasToldLeader = false }

    mutating func becameLeader(_ node: borrowing NodeState) {
        if node.log.isShortOfRoom { nextDeadline = node.now }
    }

    /// The log found no room for a further segment, or has found some.
    mutating func spaceChanged(_ node: inout NodeState) {
        self = DiskSpaceMonitor()
        node.isBehindOnFullDisk = false
        node.effects.append(.roomChanged(shortage: node.log.shortage))
        if node.log.isShortOfRoom { offerLeadership(&node) }
    }

    /// Runs now and then while the disk is full.
    mutating func recheck(_ node: inout NodeState) {
        node.log.lookForRoom()
        hasToldLeader = false
        offerLeadership(&node)
    }

    private mutating func offerLeadership(_ node: inout NodeState) {
        if let deadline = node.core.transferDeadline { return nextDeadline = deadline }
        let isOffering = offerLeadershipToNext(&node)
        // Whoever has no room either lets the offer pass; then it is the next one's turn.
        nextDeadline =
            node.now
            + (isOffering
                ? node.settings.raft.electionTimeoutMicroseconds
                : node.settings.roomLookMicroseconds)
    }

    /// Hands leadership to the voter with the highest priority, then the longest log, among those
    /// that weren't asked yet. False if there is none; then all may be asked again.
    private mutating func offerLeadershipToNext(_ node: inout NodeState) -> Bool {
        guard node.core.isLeader else { return false }
        let next = node.core.peerStates
            .filter {
                node.core.configuration.isVoter($0.member) && !offered.contains($0.member)
                    && $0.lastContact + node.settings.raft.electionTimeoutMicroseconds >= node.now
                    && node.placements.canLead($0.member, now: node.now) != false
            }
            .max {
                (node.placements.priority(of: $0.member), $0.match)
                    < (node.placements.priority(of: $1.member), $1.match)
            }
        guard let next else {
            offered = []
            return false
        }
        offered.append(next.member)
        node.core.step(.transferLeadership(to: next.member), now: node.now)
        return true
    }

    // MARK: - What peers send meanwhile

    /// What is left of a message for a member whose disk is full; nil if that is nothing.
    ///
    /// Entries that find no room must not enter the log: votes would wait behind them.
    mutating func admit(_ message: PeerMessage, _ node: inout NodeState) -> PeerMessage? {
        guard case .raft(var raft, var entryBytes) = message else { return message }
        switch raft.body {
        case .timeoutNow:
            return nil  // An offer of leadership, for somebody who has room.
        case .append(var append):
            let follows = node.core.term(at: append.previous.index) == append.previous.term
            var count = fittingCount(of: append, entryBytes, node)
            if count < append.entries.count {
                node.isBehindOnFullDisk = true
            } else if count > 0, follows {
                node.isBehindOnFullDisk = false
            }
            if node.isBehindOnFullDisk, count == 0 || !follows {
                let isNews = raft.term != node.core.term || node.core.leader != raft.from
                guard isNews || !hasToldLeader else { return nil }
                hasToldLeader = follows
                count = 0
            }
            append.entries.removeLast(append.entries.count - count)
            let last = append.lastIndex
            append.configurations.removeAll { $0.index > last }
            entryBytes.removeLast(entryBytes.count - count)
            raft.body = .append(append)
            return .raft(raft, entryBytes: entryBytes)
        case .preVoteRequest, .preVoteResponse, .voteRequest, .voteResponse, .appendResponse,
            .heartbeat, .heartbeatResponse, .readIndexRequest, .readIndexResponse:
            return message
        }
    }

    /// How many of an append's entries are here already or find room.
    private func fittingCount(
        of append: Message.Append, _ entryBytes: [[UInt8]], _ node: borrowing NodeState
    ) -> Int {
        let room = node.log.remainingEntryBytes(withReserve: false)
        let reserve = node.log.remainingEntryBytes(withReserve: true)
        var needed = 0
        for (place, entry) in append.entries.enumerated() {
            let index = append.previous.index + 1 + LogIndex(place)
            if node.core.term(at: index) == entry.term { continue }
            needed += LogEntry.recordByteCount(Int(entry.byteCount))
            let kind = (try? Envelope(decoding: entryBytes[place]))?.kind
            let isConsensus = kind == .noop || kind == .configuration
            guard needed <= (isConsensus ? reserve : room) else { return place }
        }
        return append.entries.count
    }
}

extension NodeState {
    /// Whether this leader's log has room for an entry of its own making.
    func hasRoom(for entry: [UInt8], isConfiguration: Bool) -> Bool {
        guard log.isShortOfRoom else { return true }
        return LogEntry.recordByteCount(entry.count)
            <= log.remainingEntryBytes(withReserve: isConfiguration)
    }

    /// What a client is told: the file, the cause and the remedy.
    var shortageDetail: String {
        guard let shortage = log.shortage else { return "" }
        return """
            its log finds no room, \(shortage); free space on that disk, and the member goes on by \
            itself
            """
    }
}
