import KVCore
import MartletRaftCore

/// The cluster version and the quota (`ClusterVersionRecord`), which the leader derives from the
/// members' profiles.
///
/// Invariant: the version only rises, and beyond the minimum only to one that every member supports
/// and allows. New clusters, restores and old data start below the minimum.
struct ClusterVersionManager: ~Copyable {
    /// The index and version of the last cluster version entry that this leader proposed.
    private var lastProposal: (index: LogIndex, version: UInt32) = (0, 0)
    /// The writes that wait for the minimum version.
    var gatedRequests = VersionGatedRequests()

    /// The lowest limit that this member or another member has set.
    func limit(_ node: borrowing NodeState) -> UInt32? {
        var limits: [UInt8?] = [node.settings.versionLimit]
        for member in node.core.configuration.members where member != node.id {
            limits.append(node.peerProfiles[member]?.versionLimit)
        }
        return limits.compactMap { $0 }.min().map(UInt32.init)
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
    /// support only the minimum, so it keeps the version from rising further.
    private func commonVersion(_ node: borrowing NodeState) -> UInt32 {
        let current = max(node.store.versionRecord.clusterVersion, node.settings.minimumVersion)
        guard current < node.settings.supportedVersion else { return current }
        var common = min(node.settings.supportedVersion, limit(node) ?? .max)
        for member in node.core.configuration.members where member != node.id {
            guard node.connectedPeers.contains(member) else { return current }
            common = min(common, node.peerProfiles[member]?.clusterVersion ?? current)
        }
        return max(common, current)
    }

    /// Returns the smallest announced quota among the voters, because each voter must hold all
    /// data. The quota does not rise until every voter has reported its own.
    ///
    /// A voter with a small quota, such as one started without the flag, cannot block writes: the
    /// quota never falls below 125% of the bytes in use. That floor never raises it. It also leaves that
    /// much room for the change history, which would otherwise lose its oldest records. Only the leader's
    /// own flag limits that room, because a peer does not say whether somebody has chosen its quota.
    private func commonQuota(_ node: borrowing NodeState) -> UInt64 {
        let current = node.store.versionRecord.quotaBytes
        var smallest = node.settings.announcedQuotaBytes
        for voter in node.core.configuration.voters where voter != node.id {
            smallest = min(smallest, node.peerProfiles[voter]?.quotaBytes ?? current)
        }
        guard smallest < current else { return smallest }
        let data: UInt64 = node.store.logicalBytes
        let history: UInt64 = node.store.quotaForChangeHistory
        let chosen: UInt64 =
            node.settings.fitsQuotaToMemory ? .max : node.settings.announcedQuotaBytes
        let floor: UInt64 = max(data + data / 4, min(history + history / 4, chosen))
        let lowest = max(smallest, min(current, floor))
        // Lower the quota in steps of at least 10%, rather than after every deletion.
        return lowest == smallest || lowest < current / 10 * 9 ? lowest : current
    }

    /// Whether a peer supports the cluster version in the log. Nothing is sent to a peer that does
    /// not.
    func canFollow(_ peer: MemberID, _ node: borrowing NodeState) -> Bool {
        let version = max(
            node.store.versionRecord.clusterVersion, node.settings.minimumVersion,
            lastProposal.index > node.store.appliedIndex ? lastProposal.version : 0)
        return node.peerProfiles[peer].map { $0.clusterVersion >= version } ?? true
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
