import KVCore
import MartletDurableLog
import MartletRaftCore

/// This member's reaction to a full disk.
///
/// The log preallocates segments, so a member detects a full disk while most of a segment is still
/// free. It then rejects client writes, offers leadership to the other voters one by one, and
/// periodically retries the allocation. The rest of the segment is used for consensus: votes, and
/// the entries of a leader that has disk space. Once that is full too, the member acknowledges no
/// more entries and waits. It never fails a disk write that it has started.
struct DiskSpaceMonitor: ~Copyable {
    /// When to next retry the allocation and the leadership transfer.
    private(set) var nextDeadline: Microseconds = .max
    /// The voters that were offered leadership and did not take it.
    private var offered: [MemberID] = []
    /// Whether the leader has been sent this member's match index since the last retry. Later
    /// appends are dropped, so the leader waits for their responses instead of resending them.
    private var hasReportedMatch = false

    mutating func peerConnected() { hasReportedMatch = false }

    mutating func becameLeader(_ node: borrowing NodeState) {
        if node.log.isDiskFull { nextDeadline = node.now }
    }

    /// Handles the log's report that the disk is full, or has space again.
    mutating func spaceChanged(_ node: inout NodeState) {
        self = DiskSpaceMonitor()
        node.isBehindOnFullDisk = false
        node.effects.append(.diskSpaceChanged(shortage: node.log.allocationError))
        if node.log.isDiskFull { offerLeadership(&node) }
    }

    /// Runs periodically while the disk is full.
    mutating func recheck(_ node: inout NodeState) {
        node.log.retryAllocation()
        hasReportedMatch = false
        offerLeadership(&node)
    }

    private mutating func offerLeadership(_ node: inout NodeState) {
        if let deadline = node.core.transferDeadline { return nextDeadline = deadline }
        let isOffering = offerLeadershipToNext(&node)
        // A target whose disk is full too ignores the offer, so try the next one after a timeout.
        nextDeadline =
            node.now
            + (isOffering
                ? node.settings.raft.electionTimeoutMicroseconds
                : node.settings.diskSpaceRetryMicroseconds)
    }

    /// Transfers leadership to the untried voter with the highest priority, then the longest log.
    /// If there is none, returns false and starts over.
    private mutating func offerLeadershipToNext(_ node: inout NodeState) -> Bool {
        guard node.core.isLeader else { return false }
        // During an alarm for all members, none is fit to lead. But the comparison that clears the
        // alarm needs a leader with disk space.
        let acceptsUnfit: Bool = node.store.hasCorruptionAlarm(0)
        let next = node.core.peerStates
            .filter {
                node.core.configuration.isVoter($0.member) && !offered.contains($0.member)
                    && $0.lastContact + node.settings.raft.electionTimeoutMicroseconds >= node.now
                    && (acceptsUnfit || node.placements.canLead($0.member, now: node.now) != false)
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

    // MARK: - Peer messages while the disk is full

    /// Trims a message to what a member with a full disk can accept, or returns nil to drop it.
    ///
    /// Entries that do not fit must not enter the log, because later votes would queue behind them.
    mutating func admit(_ message: PeerMessage, _ node: inout NodeState) -> PeerMessage? {
        guard case .raft(var raft, var entryBytes) = message else { return message }
        switch raft.body {
        case .timeoutNow:
            return nil  // A member with a full disk declines leadership.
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
                guard isNews || !hasReportedMatch else { return nil }
                hasReportedMatch = follows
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

    /// Returns how many of an append's entries are already in the log or fit on the disk.
    private func fittingCount(
        of append: Message.Append, _ entryBytes: [[UInt8]], _ node: borrowing NodeState
    ) -> Int {
        let freeBytes = node.log.remainingEntryBytes(withReserve: false)
        let reserve = node.log.remainingEntryBytes(withReserve: true)
        var needed = 0
        for (place, entry) in append.entries.enumerated() {
            let index = append.previous.index + 1 + LogIndex(place)
            if node.core.term(at: index) == entry.term { continue }
            needed += LogEntry.recordByteCount(Int(entry.byteCount))
            let kind = (try? Envelope(decoding: entryBytes[place]))?.kind
            let isConsensus = kind == .noop || kind == .configuration
            guard needed <= (isConsensus ? reserve : freeBytes) else { return place }
        }
        return append.entries.count
    }
}

extension NodeState {
    /// Whether this leader's log has disk space for an entry that it proposes.
    func hasDiskSpace(for entry: [UInt8], isConfiguration: Bool) -> Bool {
        guard log.isDiskFull else { return true }
        return LogEntry.recordByteCount(entry.count)
            <= log.remainingEntryBytes(withReserve: isConfiguration)
    }

    /// The failure detail for a full disk: the file, the cause and the remedy.
    var diskFullDetail: String {
        guard let shortage = log.allocationError else { return "" }
        return """
            the disk is full, \(shortage); free space on that disk, and the member resumes \
            automatically
            """
    }
}
