import KVCore
import RaftCore
import Replica

/// Checks that nothing outdated reaches the log or a client: a cancelled write, a lagging member's
/// watches, or its backup.
extension SimulationRun {
    func checkStaleness(of frame: [UInt8], sentBy member: Member) {
        guard frame[0] == Self.forwardTag || frame[0] == Self.majorityAppliedTag else { return }
        let message: PeerMessage? = try? PeerCodec.decode(frame, from: member.id, to: 0)
        if case .forward(_, let entries) = message {
            for entry in entries { checkNotCancelled(entry, sentBy: member) }
        } else if case .majorityApplied(let index) = message {
            checkMajority(hasApplied: index, accordingTo: member)
        }
    }

    /// Checks an entry that a member forwards or proposes.
    func checkNotCancelled(_ entry: [UInt8], sentBy member: Member) {
        guard let cancelled = member.process?.cancelledWrites, !cancelled.isEmpty,
            let envelope = try? Envelope(decoding: entry),
            let id = try? Oracle.call(of: envelope, .zero)
        else { return }
        Check.cancellation.decided()
        guard cancelled.contains(id) else { return }
        report("Cancellation", "n\(member.id) sends request \(id) after its cancellation")
    }

    // MARK: - Lagging members

    /// Only a minority can be behind an index that a majority has applied.
    private func checkMajority(hasApplied index: LogIndex, accordingTo leader: Member) {
        guard let voters = leader.process?.replica.configuration else { return }
        let count: Int = voters.voters.count { members[Int($0) - 1].highestApplied >= index }
        Check.majorityApplied.decided()
        guard count < voters.quorumSize, !mayHaveOlderRelease else { return }
        report("MajorityApplied", "only \(count) of \(voters.voters) have applied \(index)")
    }

    /// An older release neither reports its applied index nor tells its followers the majority's.
    private var mayHaveOlderRelease: Bool {
        Exemption.lagWithOlderRelease.applies(if: scenario.machine.upgradeEveryMicroseconds > 0)
    }

    /// Records that a member is told the index that a majority has applied.
    func told(_ member: Member, _ index: LogIndex, by sender: Int) {
        guard let process = member.process, process.replica.leader == members[sender].id,
            process.missing?.index ?? 0 <= process.replica.appliedIndex
        else { return }
        process.missing = (index, member.clock.local(at: now))
    }

    /// Checks that a follower has sent its watchers away, if it has lacked such an index too long.
    func checkShedding(of member: Member) {
        let limit: Microseconds = scenario.settings.raft.electionTimeoutMicroseconds * 7 / 2
        guard let process = member.process, let (index, since) = process.missing,
            process.replica.appliedIndex < index, member.clock.local(at: now) > since + limit,
            process.replica.leader != nil, !process.replica.isLeader
        else { return }
        Check.shedding.decided()
        let hasWatcher: Bool = clients.watchers.contains {
            $0.isOpen && $0.member == member.position && !$0.oracle.active.isEmpty
        }
        guard hasWatcher || !process.replica.isBehind, !mayHaveOlderRelease else { return }
        report("Shedding", "n\(member.id) keeps its clients, although it still lacks \(index)")
    }

    // MARK: - Backups

    func takeBackup() {
        guard let member = faults.random.pick(runningMembers) else { return }
        let request: ClientRequest = ClientRequest(
            id: clients.nextOperatorRequest(), kind: .barrier, body: [],
            timeoutMicroseconds: member.process?.replica.backupTimeoutMicroseconds)
        clients.backups[request.id] = clients.oracle.acknowledged
        log("an operator asks n\(member.id) for a backup (request \(request.id))")
        deliver(.requests([request]), to: member)
    }

    /// Checks that a backup has every write that was acknowledged before it began.
    func checkBackup(
        _ request: RequestID, _ result: Result<[UInt8], RequestFailure>, at member: Member
    ) throws(Violation) {
        guard let floor = clients.backups.removeValue(forKey: request), let process = member.process
        else { return }
        if case .failure(let failure) = result {
            let hasNoQuorum: Bool = process.replica.leader == nil || process.replica.isLeader
            guard process.replica.allowsBackup(after: failure),
                !Exemption.backupDuringAlarm.applies(if: process.replica.hasCorruptionAlarm),
                !Exemption.backupWithoutQuorum.applies(if: hasNoQuorum)
            else { return }
        }
        Check.backups.decided()
        let revision: Int64 = process.replica.revision
        guard revision < floor else { return }
        throw Violation("Backups", "n\(member.id) saves revision \(revision) instead of \(floor)")
    }
}
