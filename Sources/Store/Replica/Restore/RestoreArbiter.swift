import KVCore
import MartletRaftCore

/// Decides which side (see `RestoreRecord`) survives when a backup was restored on several members,
/// and whether this member may serve meanwhile. It does no I/O; `RestoreSession` connects it to a
/// replica and a disk.
///
/// Two sides never yield to each other. Only client writes or admitted members can raise a side's
/// rank above that of its name, either of them keeps it from yielding, and a side reports only
/// durable facts.
package struct RestoreArbiter: Sendable {
    package private(set) var record: RestoreRecord
    /// The time until which a starting member waits for the other initial members to respond.
    private let startupDeadline: Microseconds
    /// The latest record from each initial member since this start, by position in `members`.
    private var received: [RestoreRecord?]
    /// The cluster that this member fences.
    private let supersededClusterID: UInt64?

    package init(
        _ record: RestoreRecord, startupDeadline: Microseconds, superseding source: UInt64? = nil
    ) {
        self.record = record
        if source != nil { self.record.fencesSource = true }
        supersededClusterID = source
        self.startupDeadline = startupDeadline
        received = record.members.map { _ in nil }
    }

    /// The positions of the initial members to query. Empty once all have joined without a
    /// conflict.
    package var membersToAsk: [Int] {
        let isSettled = record.isComplete && conflicts.isEmpty
        return record.members.indices.filter {
            !isSettled && record.members[$0].id != record.memberID && !record.members[$0].isRemoved
        }
    }

    /// Updates the record from this member's own log.
    package mutating func observe(
        hasClientEntry: Bool, joined: [ClusterMember], removed: [MemberID]
    ) {
        if hasClientEntry { record.hasClientWrites = true }
        for (index, member) in record.members.enumerated() {
            // A replacement has a new id and the same name.
            let hasJoined = joined.contains {
                let isReplacement: Bool = member.isRemoved && $0.name == member.name
                return $0.id == member.id || isReplacement
            }
            if hasJoined { noteJoined(index) }
            if removed.contains(member.id) {
                record.members[index].isRemoved = true
                record.members[index].conflict = nil
                received[index] = nil
            }
        }
    }

    private mutating func noteJoined(_ index: Int) {
        guard record.members[index].presence != .joined else { return }
        record.members[index].presence = .joined
        record.members[index].conflict = nil
    }

    /// Handles the record of the initial member at this position.
    package mutating func receive(_ other: RestoreRecord, from index: Int) {
        guard listens(to: index) else { return }
        let member = record.members[index]
        received[index] = other
        record.members[index].conflict = nil
        guard other.clusterID != record.clusterID else { return merge(other) }
        guard other.phase == .active else { return }
        // The member was admitted to this side, but joined another.
        if member.presence == .admitted, !other.isFounder {
            record.members[index].presence = .absent
        }
        let hasSameSource = other.fingerprint == record.fingerprint
        let loses = other.outranks(record)
        if hasSameSource, loses ? record.canYield : other.canYield {
            if loses { record.phase = .stopped }
        } else if hasSameSource || !maySupersede(other.clusterID) {
            record.members[index].conflict = RestoreRecord.Conflict(
                clusterID: other.clusterID, hasSameSource: hasSameSource,
                hasClientWrites: other.hasClientWrites)
        }
    }

    /// Handles the news that the initial member at this position serves a cluster and has no
    /// restore record.
    ///
    /// The conflict lasts until that member joins or is restored. A lack of responses does not end
    /// it, because the other cluster may only be unreachable.
    package mutating func receive(clusterID: UInt64, from index: Int) {
        guard listens(to: index), clusterID != record.clusterID, !maySupersede(clusterID) else {
            return
        }
        received[index] = nil
        record.members[index].conflict = RestoreRecord.Conflict(
            clusterID: clusterID, hasSameSource: false, hasClientWrites: true, isRestored: false)
    }

    private func listens(to index: Int) -> Bool {
        let member: RestoreRecord.Member = record.members[index]
        return record.phase == .active && member.id != record.memberID && !member.isRemoved
    }

    /// Whether this side may fence the cluster. Only the fencing member knows the source cluster's
    /// ID, so the others of its side rely on its reports.
    private func maySupersede(_ clusterID: UInt64) -> Bool {
        let mayBeSource: Bool = supersededClusterID == nil || supersededClusterID == clusterID
        return record.fencesSource && mayBeSource
    }

    /// Merges the record of another member of this side.
    private mutating func merge(_ other: RestoreRecord) {
        if other.hasClientWrites { record.hasClientWrites = true }
        for (index, member) in record.members.enumerated()
        where other.members.contains(where: { $0.id == member.id && $0.presence == .joined }) {
            noteJoined(index)
        }
    }

    /// Decides whether a stopped side yields. Call this once the stop is durable and the log has
    /// been observed again.
    package mutating func concludeStop() {
        record.phase = record.canYield ? .yielded : .active
    }

    /// Lets a member join this side, unless the side may be about to yield.
    package mutating func admit(_ member: MemberID, now: Microseconds) -> Bool {
        guard record.phase == .active, !isStarting(now: now) else { return false }
        if let index = record.members.firstIndex(where: { $0.id == member }),
            record.members[index].presence == .absent
        {
            record.members[index].presence = .admitted
        }
        return true
    }

    private func isStarting(now: Microseconds) -> Bool {
        now < startupDeadline && !record.isEstablished
            && membersToAsk.contains { received[$0] == nil }
    }

    /// The conflicts that this member has found, or else those that others of its side report.
    private var conflicts: [(name: String, conflict: RestoreRecord.Conflict)] {
        for side in [record] + received.compactMap({ $0 }) where side.clusterID == record.clusterID
        {
            let found = side.members.compactMap { member in
                member.conflict.map { (member.name, $0) }
            }
            if !found.isEmpty || record.isComplete { return found }
        }
        return []
    }

    /// Returns the restrictions that apply to the replica now.
    package func gate(now: Microseconds) -> RestoreGate {
        guard record.phase == .active else {
            return RestoreGate(
                .stopped, "another member restored the same source; this member is joining it")
        }
        if !conflicts.isEmpty {
            return RestoreGate(
                record.isEstablished ? .open : .rejectsClients, conflictNotice, isConflict: true)
        }
        if record.waitsForMajority, !record.isEstablished {
            return RestoreGate(
                .rejectsClients,
                """
                \(RestoreGate.waitingForMajority); start \(missingMembers). If they \
                are running, check those URLs, the firewall and their logs. Only if they are \
                permanently gone, restore again without them in --initial-cluster
                """)
        }
        guard isStarting(now: now) else { return RestoreGate() }
        return RestoreGate(
            .rejectsClients, "checking whether other initial members were restored too; retry")
    }

    /// Set while this side serves although the other initial members could form a side of their own.
    package func minorityWarning(now: Microseconds) -> String? {
        guard !record.isEstablished, gate(now: now).mode == .open else { return nil }
        return """
            this restored member serves with only \(record.joinedCount) of \(record.members.count) \
            initial members; start \(missingMembers). If they are running, they may be separate \
            clusters: check those URLs, the firewall and their logs
            """
    }

    private var missingMembers: String {
        record.members.filter { $0.presence != .joined }
            .map { "\($0.name) at \($0.urls.joined(separator: ","))" }.joined(separator: ", ")
    }

    private var conflictNotice: String {
        // A record counts only the writes since the restore. Either of two sources can hold more.
        let hasOneSource: Bool = conflicts.allSatisfy { $0.conflict.hasSameSource }
        func writes(_ hasAny: Bool) -> String {
            if hasAny { return "has client writes that the other lacks" }
            return hasOneSource
                ? "has no client writes" : "may have client writes that the other lacks"
        }
        let others = conflicts.map { name, conflict in
            let cluster: String = "\(name) is in cluster \(String(conflict.clusterID, radix: 16))"
            guard conflict.isRestored else {
                return "\(cluster), which is not part of this restore"
            }
            return """
                \(cluster), which was restored \
                \(conflict.hasSameSource ? "separately" : "from a different source or member list") \
                and \(writes(conflict.hasClientWrites))
                """
        }
        return """
            conflict: \(others.joined(separator: "; ")). This cluster \
            \(writes(record.hasClientWrites)), and \
            \(record.isEstablished ? "serves" : "rejects requests") with \(record.joinedCount) of \
            \(record.members.count) initial members. \(remedy)
            """
    }

    private var remedy: String {
        let discarding: String = """
            writes with `kvctl snapshot save FILE --allow-fenced`, stop its members, move their data \
            directories away, and start them with --initial-cluster-state=existing
            """
        guard !record.isEstablished else {
            return "Choose the cluster to keep. Save the other's \(discarding)"
        }
        return """
            If the other cluster has a quorum and only this member's data was lost, keep that cluster: \
            save this member with `kvctl snapshot save FILE --allow-fenced`, stop it, move its data directory away, run `kvctl member replace \
            \(record.own?.name ?? "NAME")` there, and start it as that command says. Otherwise choose the cluster to keep, \
            which loses what only the other has. Save the other's \(discarding)
            """
    }
}
