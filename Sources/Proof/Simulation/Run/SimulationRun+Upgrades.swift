import KVCore
import MartletRaftCore
import MartletReplica

/// Rolling upgrades and downgrades, one member at a time.
extension SimulationRun {
    /// Returns the settings with which a member's process starts.
    func settings(of member: Member) -> ReplicaSettings {
        var settings = scenario.settings
        settings.supportedVersion = member.clusterVersion
        if scenario.machine.upgradeEveryMicroseconds > 0 {
            settings.minimumVersion = scenario.machine.olderClusterVersion
        }
        settings.versionLimit = member.versionLimit
        settings.store.quotaBytes = member.quotaBytes ?? settings.store.quotaBytes
        settings.placement.leaderPriority = priority(of: member)
        return settings
    }

    /// Upgrades a member, or downgrades one while another still runs the older release. Once all
    /// are upgraded, lifts a member's version limit or changes its quota.
    func changeRelease() {
        let present = members.filter { !$0.condition.isHalted }
        let older = present.filter { $0.clusterVersion < ClusterVersionRecord.newestVersion }
        let newer = present.filter { $0.clusterVersion == ClusterVersionRecord.newestVersion }
        if !older.isEmpty, faults.random.chance(250), let member = faults.random.pick(newer) {
            log("n\(member.id) is downgraded")
            member.clusterVersion = scenario.machine.olderClusterVersion
            crashAndRestart(member, losesPower: false)
        } else if let member = faults.random.pick(older) {
            upgrade(member)
        } else if let member = present.first(where: { $0.versionLimit != nil }) {
            log("n\(member.id) no longer holds the cluster version")
            member.versionLimit = nil
            crashAndRestart(member, losesPower: false)
        } else if clients.oracle.model.clusterVersion > ClusterVersionRecord.firstVersion,
            let member = faults.random.pick(present)
        {
            // At cluster version 1, all members must have the same quota.
            member.quotaBytes = faults.random.draw(UInt64(500)...30_000)
            log("n\(member.id) gets a quota of \(member.quotaBytes ?? 0) bytes")
            crashAndRestart(member, losesPower: false)
        }
    }

    /// Restarts a member with the newest release.
    func upgrade(_ member: Member) {
        guard member.clusterVersion < ClusterVersionRecord.newestVersion else { return }
        log("n\(member.id) is upgraded")
        member.clusterVersion = ClusterVersionRecord.newestVersion
        crashAndRestart(member, losesPower: false)
    }

    /// Checks that a new cluster version excludes no member that was never upgraded. A downgraded
    /// member may be excluded, because the leader can miss the downgrade.
    func checkUpgraded(_ ids: [MemberID], _ rules: ClusterVersionRecord) throws(Violation) {
        Check.upgrades.decided()
        // Every member supports the minimum, also one that has yet to start.
        guard rules.clusterVersion > settings(of: members[0]).minimumVersion else { return }
        for id in ids where members[Int(id) - 1].highestVersionEver < rules.clusterVersion {
            throw Violation("Upgrades", "the cluster version rose beyond what n\(id) allows")
        }
    }

    /// Completes all upgrades before the recovery time is measured.
    func finishUpgrades() {
        for member in members
        where member.clusterVersion < ClusterVersionRecord.newestVersion
            || member.versionLimit != nil
        {
            member.clusterVersion = ClusterVersionRecord.newestVersion
            member.versionLimit = nil
            crash(member, losesPower: false)
        }
    }

    /// Returns a reading of the member's wall clock, which may be wrong by minutes.
    func wallClock(of member: Member) -> ReplicaEvent {
        .wallClock(Self.wallStart + member.clock.local(at: now) + member.wallAheadMicroseconds)
    }

    private static let wallStart: Microseconds = 1_700_000_000_000_000
}
