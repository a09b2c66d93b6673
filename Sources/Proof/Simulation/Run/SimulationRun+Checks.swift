import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Feeds the members' state and messages to the invariant checks.
extension SimulationRun {
    /// Checks all invariants after a member has handled an event.
    func observe(_ replica: borrowing Replica, isSpoiled: Bool) {
        guard violation == nil else { return }
        // One event can commit an entry and then change the configuration, so keep the previous
        // one.
        let before = configurations.updateValue(replica.configuration, forKey: replica.id)
        do throws(Violation) {
            try monotonicity.observe(replica)
            try electionSafety.observe(replica)
            try logMatching.observe(replica)
            let committed = try committedHistory.observe(replica)
            for place in committed {
                let position = committedHistory.positions[place]
                try quorumDurability.observe(
                    committed: position,
                    by: [replica.configuration, before ?? replica.configuration],
                    durableLogs: durableLog(of:))
                let bytes = try entryBytes(position)
                let earlierVersion: UInt32 = clients.oracle.model.clusterVersion
                noteQuotaRejection(of: bytes)
                try clients.oracle.committed(bytes, at: position, now: now)
                if !lockClients.isEmpty { try lockOracle.observe(clients.oracle.model) }
                guard let envelope = try? Envelope(decoding: bytes) else { continue }
                try timestampMonotonicity.observe(envelope, at: position)
                if envelope.kind == .clusterVersion,
                    let rules = ClusterVersionRecord.decode(envelope.body),
                    rules.clusterVersion > earlierVersion
                {
                    try checkUpgraded(replica.configuration.members, rules)
                }
                if envelope.kind == .auth { clients.lastAuthIndex = position.index }
                if envelope.kind == .purge { try purgeCommitted(envelope, at: position.index) }
                if envelope.kind == .leaseCheckpoint {
                    injectTargetedFaults(at: .checkpointsLeases, on: leadingMember)
                }
            }
            try leaderCompleteness.observe(replica, history: committedHistory)
            try oneConfigurationChange.observe(replica, history: committedHistory)
            if !Exemption.stateOfCorruptMember.applies(if: isSpoiled) {
                try stateAgreement.observe(replica)
            }
            try matchIndexAccuracy.observe(replica, durableLogs: durableLog(of:))
            try termOrigin.observe(replica)
            try electionQuorum.observe(replica)
            try readQuorum.observe(replica)
            try currentTermCommit.observe(replica)
            try configurationConsistency.observe(replica)
            try durableIndexAccuracy.observe(replica, durableLogs: durableLog(of:))
            try acknowledgementRetention.observe(replica)
            try Self.checkApplyProgress(
                lag: replica.commitIndex - replica.appliedIndex, isWaiting: replica.isApplyWaiting)
        } catch {
            guarded { () throws(Violation) in throw error }
        }
    }

    /// Checks that committed entries wait only for work in progress. The next commit would hide it
    /// if they were left behind, except in an idle cluster.
    static func checkApplyProgress(lag: LogIndex, isWaiting: Bool) throws(Violation) {
        guard lag > 0 else { return }
        Check.applyProgress.decided()
        guard isWaiting else { throw Violation("ApplyProgress", "nothing applies \(lag) entries") }
    }

    private func durableLog(of member: MemberID) -> DurableStateModel.Log? {
        Int(member) <= members.count ? members[Int(member) - 1].durableState.synced : nil
    }

    func entryBytes(_ position: LogPosition) throws(Violation) -> [UInt8] {
        let place = Int(position.index - scenario.genesis.position.index)
        guard place < writtenEntries.count,
            let written = writtenEntries[place].first(where: { $0.term == position.term })
        else {
            throw Violation("Oracle", "entry \(position.label) is committed but on no disk")
        }
        return written.bytes
    }

    func noteWritten(_ entry: LogEntry) {
        let place = Int(entry.index - scenario.genesis.position.index)
        while writtenEntries.count <= place { writtenEntries.append([]) }
        if !writtenEntries[place].contains(where: { $0.term == entry.term }) {
            writtenEntries[place].append((entry.term, entry.bytes))
        }
    }

    /// Passes a sent vote or acknowledgement to the checks.
    func observe(_ message: Message) {
        guarded { () throws(Violation) in try voteDurability.observe(message) }
        electionQuorum.observe(message)
        readQuorum.observe(message)
        acknowledgementRetention.observe(message)
    }
}
