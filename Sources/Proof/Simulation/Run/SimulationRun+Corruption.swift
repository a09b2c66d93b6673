import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// State corruption: a member's in-memory state diverges, the others detect it, and an operator
/// resyncs the member.
extension SimulationRun {
    /// Corrupts a member's state hash while a majority stays intact. Its responses do not change,
    /// so the oracle still applies. The fault tests which member gets the alarm, and the repair.
    func corruptState() {
        guard clients.oracle.model.clusterVersion > ClusterVersionRecord.firstVersion,
            !members.contains(where: \.isCorrupt),
            let victim = faults.random.pick(runningMembers), !victim.hasStaleDirectory,
            mayLose(victim),
            // If an earlier alarm is still active, its clearing would not show that this fault was
            // repaired.
            !(victim.process?.replica.hasCorruptionAlarm ?? false)
        else { return }
        log("n\(victim.id)'s state is corrupted")
        victim.isCorrupt = true
        victim.wasCorrupt = true
        victim.process!.replica.corruptState()
        scheduleResync(victim)
    }

    private func scheduleResync(_ member: Member) {
        let longest: Microseconds = scenario.machine.corruptionEveryMicroseconds ?? 19_000_000
        schedule(
            .resync(member: member.position),
            in: 1_000_000 + faults.random.draw(0...longest))
    }

    /// Acts as an operator who resyncs a member if it has a corruption alarm.
    func resyncIfAlarmed(_ member: Member) {
        guard phase == .faults, member.isCorrupt else { return }
        if member.process?.replica.hasCorruptionAlarm ?? false,
            let asked = faults.random.pick(runningMembers)
        {
            log("an operator resyncs n\(member.id)")
            let order = AlarmRequest(action: .resync, member: member.id, kind: .corrupt)
            sendOperatorRequest(.alarm, order.encode(), at: asked)
            if faults.random.chance(500) { missNewestSnapshot(member) }
        }
        scheduleResync(member)
        // The operator lists the alarms to check the result.
        if let asked = faults.random.pick(runningMembers) {
            let question = AlarmRequest(action: .get, member: 0, kind: nil)
            sendOperatorRequest(.alarm, question.encode(), at: asked)
        }
    }

    /// Delivers the leader's previous snapshot to a member that is about to request a newer one.
    private func missNewestSnapshot(_ member: Member) {
        guard let leader = leadingMember, leader !== member, !leader.isCorrupt,
            let file = try? leader.disk.list().last(where: { SnapshotName.index($0) != nil }),
            let snapshot = leader.readSnapshot(file, term: leader.process!.replica.term)
        else { return }
        member.received = snapshot
        schedule(
            .targetedFault(.resendSnapshot, member: member.position, boot: member.boot),
            in: faults.random.draw(UInt64(1_000)...300_000))
    }

    /// Checks that an alarm is raised only in a run with corruption. A member that was down may
    /// apply an alarm long after it was cleared.
    func corruptionAlarmChanged(_ reason: String?, of member: Member) {
        log("n\(member.id) \(reason.map { "stops serving: " + $0 } ?? "serves again")")
        guard reason != nil else {
            member.isCorrupt = false
            return
        }
        guarded { () throws(Violation) in
            guard members.contains(where: \.wasCorrupt) else {
                throw Violation(
                    "NoFalseAlarms", "\(member.id) has a corruption alarm, but no member is corrupt"
                )
            }
        }
    }
}
