import KVCore
import MartletRaftCore

/// The cluster version and the quota (`ClusterVersionRecord`), which the leader derives from the
/// members' profiles.
///
/// Invariant: the version only rises, and only to one that every member supports and allows.
struct ClusterVersionManager: ~Copyable {
    /// The index and version of the last cluster version entry that this leader proposed.
    private var lastProposal: (index: LogIndex, version: UInt32) = (0, 0)
    /// Requests that wait for a newer cluster version.
    var gatedRequests = VersionGatedRequests()
    /// The time until which a new cluster's first writes wait for its version. Nil before the first
    /// write.
    private var firstWritesDeadline: Microseconds?

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        gatedRequests.count > 0
            ? gatedRequests.nextDeadline(
                under: node.store.versionRecord.clusterVersion, now: node.now) : .max
    }

    /// Holds a request until the cluster version reaches `version`, or fails it after a short wait.
    mutating func hold(
        _ request: ClientRequest, untilVersion version: UInt32, otherwise detail: String,
        _ node: borrowing NodeState
    ) {
        let deadline = min(
            node.now + VersionGatedRequests.maxWaitMicroseconds, node.deadline(of: request).time)
        gatedRequests.add(
            request, for: version, otherwise: failure(needing: version, detail, node),
            during: node.now...max(deadline, node.now))
    }

    /// The failure of a request that needs a higher cluster version. `detail` applies unless an
    /// operator holds the version.
    func failure(needing version: UInt32, _ detail: String, _ node: borrowing NodeState)
        -> RequestFailure
    {
        guard let limit = limit(node), limit < version else {
            return RequestFailure(.notCapable, detail: detail)
        }
        return RequestFailure(
            .notCapable,
            detail: """
                this needs cluster version \(version), but a member has --max-cluster-version \
                \(limit); to finalize the upgrade, restart the members without that setting
                """)
    }

    /// The lowest limit that this member or another member has set.
    func limit(_ node: borrowing NodeState) -> UInt32? {
        var limits: [UInt8?] = [node.settings.versionLimit]
        for member in node.core.configuration.members where member != node.id {
            limits.append(node.peerProfiles[member]?.versionLimit)
        }
        return limits.compactMap { $0 }.min().map(UInt32.init)
    }

    /// Holds the first writes of a new cluster, and returns whether it holds this one.
    ///
    /// A new cluster starts at version 1 and raises it shortly after it starts serving. A write in
    /// between would lose its author and reason, and be missing from the change history. The write
    /// does not wait if a member is known to be too old.
    mutating func holdsFirstWrite(_ request: ClientRequest, _ node: borrowing NodeState) -> Bool {
        let version = ClusterVersionRecord.versionWithChangeHistory
        guard node.store.versionRecord.clusterVersion == ClusterVersionRecord.firstVersion,
            node.settings.supportedVersion >= version, (limit(node) ?? .max) >= version,
            node.peerProfiles.values.allSatisfy({ $0.features.clusterVersion >= version })
        else { return false }
        let end = firstWritesDeadline ?? node.now + VersionGatedRequests.maxWaitMicroseconds
        firstWritesDeadline = end
        guard node.now < end else { return false }
        // Leave half of the request's time for the write itself.
        let deadline = min(end, (node.now + node.deadline(of: request).time) / 2)
        gatedRequests.add(request, for: version, otherwise: nil, during: node.now...deadline)
        return true
    }

    /// Proposes a new cluster version or quota if the members' profiles call for one.
    mutating func review(_ node: inout NodeState) {
        // Wait until the proposals of earlier leaders and this leader's last one are applied.
        guard node.core.isLeader, node.store.appliedTerm == node.core.term,
            node.store.appliedIndex >= lastProposal.index
        else { return }
        let record = ClusterVersionRecord(
            clusterVersion: commonVersion(node), quotaBytes: commonQuota(node))
        guard record.clusterVersion > ClusterVersionRecord.firstVersion,
            record != node.store.versionRecord
        else { return }
        let entry = Envelope.encode(
            kind: .clusterVersion, origin: Origin(member: node.id, boot: node.boot, sequence: 0),
            body: record.encode())
        if case .accepted(let index) = node.proposeHere(entry) {
            lastProposal = (index, record.clusterVersion)
        }
    }

    /// Returns the newest version that all members support and allow. A disconnected member may
    /// run any release, so it keeps the version from rising.
    private func commonVersion(_ node: borrowing NodeState) -> UInt32 {
        let current = node.store.versionRecord.clusterVersion
        guard current < node.settings.supportedVersion else { return current }
        var common = min(node.settings.supportedVersion, limit(node) ?? .max)
        for member in node.core.configuration.members where member != node.id {
            guard node.connectedPeers.contains(member) else { return current }
            common = min(common, (node.peerProfiles[member] ?? .first).features.clusterVersion)
        }
        return max(common, current)
    }

    /// Returns the smallest configured quota among the voters, because each voter must hold all
    /// data. The quota stays unchanged until every voter has reported its own.
    ///
    /// A voter with a small quota, such as one started without the flag, cannot block writes: the
    /// quota never falls below 125% of the bytes in use.
    private func commonQuota(_ node: borrowing NodeState) -> UInt64 {
        let current = node.store.versionRecord.quotaBytes
        var smallest = node.settings.store.quotaBytes
        for voter in node.core.configuration.voters where voter != node.id {
            guard let quota = node.peerProfiles[voter]?.quotaBytes else { return current }
            smallest = min(smallest, quota)
        }
        guard smallest < current else { return smallest }
        let used = node.store.logicalBytes
        let lowest = max(smallest, min(current, used + used / 4))
        // Lower the quota in steps of at least 10%, rather than after every deletion.
        return lowest == smallest || lowest < current / 10 * 9 ? lowest : current
    }

    /// Whether a peer supports the cluster version in the log. Nothing is sent to a peer that does
    /// not.
    func canFollow(_ peer: MemberID, _ node: borrowing NodeState) -> Bool {
        let version = max(
            node.store.versionRecord.clusterVersion,
            lastProposal.index > node.store.appliedIndex ? lastProposal.version : 0)
        return node.peerProfiles[peer].map { $0.features.clusterVersion >= version } ?? true
    }

    /// Initializes a new leader from the last timestamp and any unapplied cluster version in its
    /// log.
    mutating func becameLeader(_ node: inout NodeState) {
        node.entryClock.last = node.store.appliedTime
        lastProposal = (0, 0)
        var index = node.store.appliedIndex
        while index < node.core.lastIndex {
            index += 1
            guard let entry = node.tail[index], let envelope = try? Envelope(decoding: entry) else {
                continue
            }
            if envelope.time > 0 { node.entryClock.last = envelope.time }
            if envelope.kind == .clusterVersion,
                let record = ClusterVersionRecord.decode(envelope.body)
            {
                lastProposal = (index, record.clusterVersion)
            }
        }
    }
}
