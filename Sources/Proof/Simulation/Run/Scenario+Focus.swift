import MartletRaftCore

/// Short runs that stress one mechanism, without the faults that would hide its failure. A restart
/// or a new leader, for example, repairs what only a retry should.
extension Scenario {
    enum Focus: CaseIterable {
        case lostForwards, failedTransfers, splitStateChecks, resyncs, roleChanges, watchCatchUp
        case membershipDuringApply, removalOfLeader, resetsOfStalledLog
        case slowTransfers, damagedFiles, overtakenSnapshots
        case rottenFiles, rottenFilesOfSoleMember, compactionsDuringTransfers

        /// About one seed in three has a focus. None of them is steady, single-key or has many keys.
        init?(seed: UInt64) {
            if seed % 20 == 3 {
                self = seed % 40 == 3 ? .slowTransfers : .damagedFiles
            } else if seed % 40 == 18 {
                self = .overtakenSnapshots
            } else if seed % 20 == 8 {
                self = Self.allCases[Self.allCases.count - 1 - Int(seed / 20 % 3)]
            } else if seed % 5 == 2 {
                let others: [Focus] = Self.allCases.dropLast(6)
                self = others[Int(seed / 5 % UInt64(others.count))]
            } else {
                return nil
            }
        }
    }

    mutating func narrow(to focus: Focus) {
        removeOtherFaults()
        switch focus {
        case .lostForwards:
            lose(SimulationRun.forwardTag, permille: 900)
            Simplification.snapshots.apply(to: &self)
        case .failedTransfers:
            lose(SimulationRun.timeoutNowTag, permille: 900)
            priorities = [0, 50, 100]
            settings.leaderHoldMicroseconds = 8 * settings.raft.electionTimeoutMicroseconds
            settings.maxLeaderBackoffMicroseconds = 20 * settings.raft.electionTimeoutMicroseconds
            machine.pauseEveryMicroseconds = 3_000_000
        case .splitStateChecks:
            // Members forward their votes, so some checks end without a majority.
            lose(SimulationRun.forwardTag, permille: 600)
            corruptOften()
        case .resyncs:
            corruptOften()
            work.lockClients = 4
            // An older snapshot arrives first, while the log still has its position.
            settings.snapshotEntries = 3
            settings.retainedEntries = 60
            network.snapshotMicroseconds = 300_000...600_000
        case .roleChanges:
            // Permissions change under watches, and under leases with several keys and last wills.
            work.weights = RequestWeights(put: 60, read: 5, revoke: 10, users: 30, wills: 10)
            work.keys = 5
            work.watches = 8
            work.leasedPermille = 800
            work.changesOnlyRoles = true
            work.hasRules = false
            faultMicroseconds = 50_000_000
        case .watchCatchUp:
            // Several notifications become due between two events of a watcher that catches up.
            settings.watchProgressMicroseconds = 3_000
            settings.workLimits.watches.changes = 1
            members = 1
            work.watches = 8
            // The smallest budgets would send them more slowly than they become due.
            settings.workLimits.watches.sentMessages = 100
            settings.workLimits.watches.sentBytes = 100_000
            settings.scheduling.turnWork = 512
        case .membershipDuringApply:
            // The slow member starts as the only one, and so as the leader.
            members = 1
            machine.slowApplyMember = 0
            settings.workLimits.inlineKeys = 0
            machine.membershipEveryMicroseconds = 1_000_000
            machine.corruptionEveryMicroseconds = 0
        case .removalOfLeader:
            // The other member then needs the vote of a non-voter with a longer log.
            members = 2
            machine.endsWithRemoval = true
            faultMicroseconds = 5_000_000
        case .resetsOfStalledLog:
            // The leader's snapshot arrives while a compaction is being written.
            targetedFaults = [TargetedFault(trigger: .renamesSnapshot, action: .stalledAndCutOff)]
            targetedFaultPauseElectionTimeouts = 4
            faultMicroseconds = 12_000_000
            settings.raft.electionTimeoutMicroseconds = 500_000
            settings.raft.heartbeatIntervalMicroseconds = 50_000
            settings.snapshotEntries = 5
            settings.retainedEntries = 10
            settings.log.segmentByteCount = 16 << 10
            disk.probePermille = 25
            work.requestsPerSecond = 100
            work.sessions = 30
            work.bulkPermille = 400
        case .slowTransfers:
            // A transfer outlasts elections, and the delay before a failed one is retried.
            leaveFollowersBehind()
            settings.snapshotEntries = 10
            network.snapshotMicroseconds = 1_500_000...4_000_000
            machine.transferEveryMicroseconds = 700_000
        case .overtakenSnapshots:
            // The leader's snapshot arrives while a follower still writes an older one.
            leaveFollowersBehind()
            settings.snapshotEntries = 5
            network.faultEveryMicroseconds = 1_000_000
            disk.snapshotMicroseconds = 500...3_000_000
        case .damagedFiles:
            // No member restarts, so each can repair its files from memory.
            leaveFollowersBehind()
            settings.snapshotEntries = 60
            settings.maxTailBytes = 512
            settings.snapshotChunkSizes.readBytes = 200
            disk.damagePermille = 300
            disk.probePermille = 0
        case .rottenFiles, .rottenFilesOfSoleMember:
            // A member restarts only after it has repaired its files.
            leaveFollowersBehind()
            if focus == .rottenFilesOfSoleMember { members = 1 }
            settings.retainedEntries = 20
            settings.snapshotEntries = 150
            disk.rotsEveryMicroseconds = 700_000
            disk.probePermille = 0
        case .compactionsDuringTransfers:
            // Several physical compactions fall into each transfer.
            leaveFollowersBehind()
            settings.snapshotEntries = 10
            settings.snapshotLogBytes = 128 << 20
            network.faultEveryMicroseconds = 3_000_000
            network.snapshotMicroseconds = 600_000...1_200_000
            work.weights = RequestWeights(put: 60, read: 5, compact: 40)
            work.requestsPerSecond = 100
            work.purgeEveryMicroseconds = 0
        }
    }

    private mutating func leaveFollowersBehind() {
        settings.raft.electionTimeoutMicroseconds = 600_000
        settings.raft.heartbeatIntervalMicroseconds = 100_000
        settings.retainedEntries = 0
        network.faultEveryMicroseconds = 2_500_000
    }

    private mutating func removeOtherFaults() {
        members = 3
        learners = 0
        faultMicroseconds = 20_000_000
        network = NetworkFaultProfile()
        disk = DiskFaultProfile()
        machine = MachineFaultProfile()
        targetedFaults = []
        priorities = []
        endsInDisaster = false
        settings.requestTimeoutMicroseconds = 3_000_000
    }

    private mutating func lose(_ tag: UInt8, permille: UInt64) {
        network.unreliableKinds = [tag]
        network.unreliablePermille = permille
    }

    private mutating func corruptOften() {
        machine.corruptionEveryMicroseconds = 500_000
        settings.reportMicroseconds = 200_000
    }
}
