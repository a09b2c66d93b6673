import KVCore
import MartletRaftCore
import MartletReplica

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
        Check.majorityApplied.decided()
        guard !hasMajority(of: voters, applied: index) else { return }
        // One event can make the leader report the index first, and change the voters afterwards.
        if let earlier = leader.configurationBeforeEvent,
            hasMajority(of: earlier, applied: index)
        {
            return
        }
        report("MajorityApplied", "no majority of \(voters.voters) has applied \(index)")
    }

    private func hasMajority(of voters: Configuration, applied index: LogIndex)
        -> Bool
    {
        let count: Int = voters.voters.count { members[Int($0) - 1].highestApplied >= index }
        return count >= voters.quorumSize
    }

    /// Records that a member is told the index that a majority has applied.
    func recordMajorityApplied(_ member: Member, _ index: LogIndex, by sender: Int) {
        guard let process = member.process, process.replica.leader == members[sender].id else {
            return
        }
        if let missing = process.missing, missing.index > process.replica.appliedIndex { return }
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
        // A turn sends a bounded number of responses, and the end of a stream follows its events.
        let hasWatcher: Bool = clients.watchers.contains {
            $0.isOpen && $0.member == member.position && !$0.oracle.active.isEmpty
                && !process.replica.isEnding($0.stream)
        }
        guard hasWatcher || !process.replica.isBehind else { return }
        report("Shedding", "n\(member.id) keeps its clients, although it still lacks \(index)")
    }

    // MARK: - Backups

    func takeBackup() {
        guard let member = faults.random.pick(runningMembers) else { return }
        let request = ClientRequest(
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
        let revision: Int64 = process.replica.revision
        if case .failure(let failure) = result {
            guard process.replica.allowsBackup(after: failure),
                !Exemption.backupDuringAlarm.applies(if: process.replica.hasCorruptionAlarm),
                !Exemption.backupWithoutQuorum.applies(
                    if: revision < floor && !reachesQuorum(member))
            else { return }
        }
        Check.backups.decided()
        guard revision < floor else { return }
        throw Violation("Backups", "n\(member.id) saves revision \(revision) instead of \(floor)")
    }

    /// Whether a member is the leader whose term committed the newest entry, or the network has
    /// just delivered that leader's heartbeat to it.
    func reachesQuorum(_ member: Member) -> Bool {
        let term: Term = committedHistory.last.term
        guard let leader = leadingMember, leader.process?.replica.term == term,
            let process = member.process, process.replica.term <= term
        else { return false }
        if leader === member { return true }
        let timeout: Microseconds = scenario.settings.raft.electionTimeoutMicroseconds
        // A process may ignore its peers for one timeout, while they check its directory.
        guard let heartbeat = process.heartbeat, heartbeat.time > process.startedAt + timeout
        else { return false }
        return heartbeat.term == term && member.clock.local(at: now) < heartbeat.time + timeout / 2
            && heartbeat.connection == network.connection(leader.position, member.position)
    }
}
