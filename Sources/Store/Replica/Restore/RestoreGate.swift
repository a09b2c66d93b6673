import KVCore
import MartletRaftCore

/// The restrictions on a replica while its restore is not settled, and their reason.
package struct RestoreGate: Equatable, Sendable {
    package enum Mode: Sendable {
        case open
        /// Members can join, but clients neither read nor write, and leases do not expire.
        case rejectsClients
        /// Nothing is proposed.
        case stopped
    }

    package var mode = Mode.open
    /// Cause and remedy for the operator; nil if there is nothing to report.
    package var notice: String?
    package var isConflict = false

    /// The prefix by which `kvctl doctor` recognizes a restore notice among a member's errors.
    package static let noticePrefix = "restore: "
    /// The text by which it recognizes a restore that waits for other members.
    package static let waitingForMajority: String = "waiting for a majority of the initial members"

    package init() {}

    init(_ mode: Mode, _ notice: String, isConflict: Bool = false) {
        self.mode = mode
        self.notice = Self.noticePrefix + notice
        self.isConflict = isConflict
    }

    /// Whether a gate that is not open lets this entry into the log.
    func allows(_ entry: [UInt8]) -> Bool {
        guard mode == .rejectsClients, let envelope = try? Envelope(decoding: entry) else {
            return false
        }
        let forJoining: [EntryKind] = [
            .memberAttributes, .memberReport, .clusterVersion, .configuration,
        ]
        return envelope.isInternal && forJoining.contains(envelope.kind)
    }

    /// Rejects a request at a gate that is not open, unless it is needed for diagnosis or login.
    func check(_ kind: ClientRequest.Kind) throws(RequestFailure) {
        if case .auth(let call) = kind, call != .change { return }
        guard ![.probe, .memberList, .hashKV, .alarm].contains(kind) else { return }
        throw refusal
    }

    /// Clients treat this error as proof that nothing was written, and fail over.
    var refusal: RequestFailure { RequestFailure(.noLeader, detail: notice ?? "") }
}

extension Replica {
    mutating func setRestoreGate(_ gate: RestoreGate, now: Microseconds) {
        guard !node.isFenced else { return }
        let wasOpen = node.restoreGate.mode == .open
        node.restoreGate = gate
        guard wasOpen != (gate.mode == .open) else { return }
        node.now = now
        if wasOpen {
            watches.failAll(.noLeader, &node)
        } else if leases.expirer.clock.isRunning, !hasUnappliedLeaseEntry {
            // Clients could not renew their leases, so extend them as a new leader would.
            leases.expirer.start(node)
        }
    }

    /// Without a leader, a login or another read that passes the gate would only time out, and so
    /// hide the gate's reason.
    mutating func refuseReadsWithoutLeader() {
        guard node.core.leader == nil, reads.pending.count > 0 else { return }
        let refusal: RequestFailure = node.restoreGate.refusal
        reads.failAll(refusal, &node)
    }

    /// Stops serving and taking part in consensus, until the process ends.
    mutating func fence(notice: String) {
        setRestoreGate(RestoreGate(.stopped, notice), now: node.now)
        node.isFenced = true
        node.core.step(.withdraw, now: node.now)
    }

    private var hasUnappliedLeaseEntry: Bool {
        for index in node.store.appliedIndex..<node.core.lastIndex {
            let kind = node.tail[index + 1].flatMap { try? Envelope(decoding: $0) }?.kind
            if kind == .leaseExpiry || kind == .leaseCheckpoint { return true }
        }
        return false
    }

    /// Whether a client's entry follows this index, committed or not. Nil if none was found but
    /// some entries are no longer in memory.
    func hasClientEntry(after index: LogIndex) -> Bool? {
        let first = max(index, RestoredState.index) + 1
        var next = max(first, node.tail.firstIndex)
        while let entry = node.tail[next] {
            if (try? Envelope(decoding: entry))?.isInternal != true { return true }
            next += 1
        }
        return node.tail.firstIndex > first ? nil : false
    }

    /// The members that vote, or whose data directory is in the log.
    var joinedMembers: [ClusterMember] {
        node.store.members.filter {
            node.core.configuration.isVoter($0.id) || !directoryID(of: $0.id).isEmpty
        }
    }
}
