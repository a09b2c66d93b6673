import KVCore
import MartletRaftCore
import MartletReplica

/// The bounds at which work is split, deferred or rejected (`Bound`), made so small that a few
/// requests reach them.
extension Scenario {
    /// Uses its own random stream, so that adding a bound does not change the other draws.
    mutating func drawBounds(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0xB07_D5)
        drawWorkLimits(&random)
        settings.snapshotChunkSizes.frameBytes = random.draw(200...20_000)
        settings.snapshotChunkSizes.syncBytes = random.draw(200...20_000)
        settings.snapshotChunkSizes.readBytes = random.draw(100...20_000)
        settings.forwardFrameBytes = random.draw(1...4_000)
        settings.idleMarkerMicroseconds = random.draw(UInt64(1_000)...400_000)
        if random.chance(200) { settings.snapshotLogBytes = random.draw(2_000...50_000) }
        // These bounds reject work, so they are rarely small: otherwise a run would make no
        // progress.
        if random.chance(80) { settings.maxPendingRequests = random.draw(1...6) }
        if random.chance(80) { settings.maxUnsyncedBytes = random.draw(1...8_000) }
        if random.chance(80) { settings.scheduling.maxUnappliedBytes = random.draw(1...2_000) }
        if random.chance(100) { maxSortedKeys = random.draw(1...12) }
        if random.chance(500) { settings.workLimits.inlineKeys = random.draw(0...6) }
        settings.workLimits.watches.visits = random.draw(1...12)
        settings.workLimits.watches.sweptWatchers = 1 + settings.workLimits.watches.visits % 4
        settings.workLimits.watches.fanOutEvents = random.draw(1...60)
        settings.workLimits.watches.sentMessages = random.draw(1...20)
        settings.workLimits.watches.sentBytes = random.draw(1...8_000)
        if random.chance(100) { settings.smallSnapshotBytes = random.draw(0...20_000) }
        // Any snapshot then puts obsolete segments into the reserve.
        if random.chance(150) { settings.log.maxReadySegments = 0 }
    }

    /// Draws small budgets, memory pressure, hung disks, purges and forks, from its own random
    /// stream.
    mutating func drawOverload(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x0E4_10AD)
        settings.scheduling.turnPauseMicroseconds = random.draw(UInt64(1)...1_000)
        settings.scheduling.smallRequestWork = random.draw(8...40)
        if random.chance(400) { settings.scheduling.writeWindowWork = random.draw(1...60) }
        // A stream that exceeds this fails, so keep it out of reach of the simulated clients' small
        // requests.
        settings.scheduling.maxHeldWatchBytes = random.draw(100_000...200_000)
        if random.chance(150) {
            work.pressureEveryMicroseconds = random.draw(UInt64(500_000)...8_000_000)
        }
        if random.chance(150) {
            disk.hangsEveryMicroseconds = random.draw(UInt64(2_000_000)...15_000_000)
        }
        if work.reasonPermille > 0, random.chance(500) {
            work.purgeEveryMicroseconds = random.draw(UInt64(300_000)...5_000_000)
        }
        // Forks overlap with snapshots, or with idle periods.
        if network.forksEveryMicroseconds > 0, work.loadPermille == 0 {
            if random.chance(300) { settings.snapshotEntries = random.draw(UInt64(2)...12) }
            if random.chance(200) { work.requestsPerSecond = 2 }
        }
    }

    /// Draws backups, cancellations, slow apply and broken forwards, from its own random stream.
    mutating func drawStaleness(_ seed: UInt64) {
        var random = RandomStream(seed: seed ^ 0x57A1E)
        work.backupEveryMicroseconds = 3_000_000
        // Each write with an unknown outcome can double the work of `OrderSearch`.
        if !work.singleKeysOnly, random.chance(300) {
            work.cancelPermille = random.draw(UInt64(50)...500)
        }
        if work.hasUsers, work.purgeEveryMicroseconds == 0 {
            work.purgeEveryMicroseconds = 3_000_000
        }
        if work.loadPermille == 0, random.chance(100) {
            // Forks of the store outlast link faults, snapshots and membership changes.
            settings.workLimits.inlineKeys = 0
            machine.slowApplyMember = random.index(members)
            settings.snapshotEntries = random.draw(UInt64(2)...8)
            settings.retainedEntries = 0
        }
        if random.chance(60) {
            // Lost writes that kept their window until their deadline would outlast the recovery.
            network.endsWithBrokenForwards = true
            settings.scheduling.writeWindowWork = 1
            settings.requestTimeoutMicroseconds = 15_000_000
            // Other faults usually end in a new term, which frees the windows anyway.
            let others: [Simplification] = [
                .loss, .cuts, .crashes, .pauses, .transfers, .targetedFaults, .unreliableFrameTypes,
                .diskFailures,
            ]
            if seed.isMultiple(of: 2) { for fault in others { fault.apply(to: &self) } }
        }
        if random.chance(500) {
            settings.scheduling.keptMemoryBytes = random.draw(1...20_000)
            settings.scheduling.minShareBytes = random.draw(1...4_000)
        }
    }

    private mutating func drawWorkLimits(_ random: inout RandomStream) {
        var portions = WorkLimits()
        portions.expiredLeases = random.draw(1...6)
        portions.expiredKeys = random.draw(1...12)
        portions.checkpointedLeases = random.draw(1...4)
        portions.trimmedVersions = random.draw(1...300)
        portions.snapshotBlockBytes = random.draw(24...8_192)
        portions.watches.changes = random.draw(1...200)
        portions.watches.rowBytes = random.draw(1...2_000)
        portions.watches.streamBytes = random.draw(1...4_000)
        portions.watches.fanOutBytes = random.draw(1...8_000)
        portions.watches.fragmentBytes = random.draw(1...400)
        portions.watches.changesForKeys = random.draw(1...60)
        portions.watches.keys = random.draw(1...60)
        settings.workLimits = portions
    }
}
