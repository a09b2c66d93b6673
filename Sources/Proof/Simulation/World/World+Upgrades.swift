import KVCore
import RaftCore
import Replica

/// Operators change the program of one member after another, forth and back.
extension World {
    /// What a member's process is started with.
    func settings(of member: Member) -> ReplicaSettings {
        var settings = scenario.settings
        settings.supportedVersion = member.rulesVersion
        settings.store.quotaBytes = member.quotaBytes ?? settings.store.quotaBytes
        settings.placement.leaderPriority = priority(of: member)
        return settings
    }

    /// A member gets the newest program, or goes back to the older one, which is possible as long as
    /// another hasn't gone forth.
    func changeProgram() {
        let present = members.filter { !$0.condition.isHalted }
        let older = present.filter { $0.rulesVersion < ClusterRules.newestVersion }
        let newer = present.filter { $0.rulesVersion == ClusterRules.newestVersion }
        if !older.isEmpty, faults.random.chance(250), let member = faults.random.pick(newer) {
            tell("n\(member.id) goes back to the older program")
            member.rulesVersion = scenario.machine.olderRulesVersion
            fell(member, losesPower: false)
        } else if let member = faults.random.pick(older) {
            upgrade(member)
        } else if clients.oracle.model.rulesVersion > ClusterRules.firstVersion,
            let member = faults.random.pick(present)
        {
            // Before, all must have the same.
            member.quotaBytes = faults.random.draw(UInt64(500)...30_000)
            tell("n\(member.id) gets a quota of \(member.quotaBytes ?? 0) bytes")
            fell(member, losesPower: false)
        }
    }

    /// A member gets the newest program.
    func upgrade(_ member: Member) {
        guard member.rulesVersion < ClusterRules.newestVersion else { return }
        tell("n\(member.id) gets the newer program")
        member.rulesVersion = ClusterRules.newestVersion
        fell(member, losesPower: false)
    }

    /// Rules that a member can't follow shut it out. One that went back may be overlooked, one that
    /// never went forth may not.
    func checkUpgraded(_ ids: [MemberID], _ rules: ClusterRules) throws(Violation) {
        for id in ids where members[Int(id) - 1].newestRulesEver < rules.version {
            throw Violation("Upgrades", "the rules changed, and n\(id) can't follow them")
        }
    }

    /// The operators get on with it before anybody measures how soon the cluster serves again.
    func finishUpgrades() {
        for member in members where member.rulesVersion < ClusterRules.newestVersion {
            member.rulesVersion = ClusterRules.newestVersion
            crash(member, losesPower: false)
        }
    }

    /// The clock on a member's wall, which may be wrong by minutes.
    func wallClock(of member: Member) -> ReplicaEvent {
        .wallClock(Self.wallStart + member.clock.local(at: now) + member.wallAheadMicroseconds)
    }

    private static let wallStart: Microseconds = 1_700_000_000_000_000
}
