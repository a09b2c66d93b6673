import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Simulates power failures on copies of a disk, without affecting the run. One run thus tests many
/// crashes.
struct PowerProbe {
    private var random: RandomStream
    /// The number of disk calls per thousand that are followed by a probe.
    private let permille: UInt64

    init(permille: UInt64, random: RandomStream) {
        self.permille = permille
        self.random = random
    }

    /// Whether to probe after a disk call. Probes are more frequent when file names or the log's
    /// structure change.
    mutating func isDue(after step: DiskStep, _ batch: LogInspection.Batch?) -> Bool {
        let weight: UInt64 =
            switch step {
            case .remove, .removeSnapshots, .rename, .create, .allocate: 8
            case .write(_, _, let bytes):
                batch?.changesShape ?? false || bytes.count > 2 * SimulatedDisk.sectorBytes ? 8 : 1
            case .sync, .syncDirectory: 1
            case .read: 0
            }
        return random.chance(weight * permille)
    }

    mutating func isDueBeforeRemoval() -> Bool { random.chance(40 * permille) }

    /// Whether a probe also corrupts the header of the newest segment.
    mutating func corruptsHeader() -> Bool { random.chance(50) }

    /// Draws the damage that a probe also tries, if any.
    mutating func drawDamage(to files: [String]) -> (String, SimulatedDisk.Damage)? {
        guard random.chance(200), let file = random.pick(files),
            let damage = random.pick(SimulatedDisk.Damage.allCases)
        else { return nil }
        return (file, damage)
    }

    /// Whether to probe after a member has recovered its directory.
    mutating func isDueAfterStart() -> Bool { random.chance(20 * permille) }

    /// Returns a copy of a disk in a state that a power failure could leave now.
    mutating func afterLoss(_ disk: SimulatedDisk, completing operation: DiskOperation? = nil)
        -> SimulatedDisk
    {
        var copy = disk
        copy.failuresPerMillion = 0
        copy.failsAtCall = .max
        copy.isFull = false
        copy.capacity = .max
        copy.powerFailsAtCall = .max
        _ = operation?.perform(on: &copy)
        copy.tear = SimulatedDisk.Tear()
        copy.crash(drawingFrom: random.forked(random.next()))
        return copy
    }
}

extension LogInspection.Batch {
    /// Whether the batch truncates, compacts or resets the log.
    fileprivate var changesShape: Bool {
        records.contains { record in
            switch record {
            case .truncation, .compaction, .reset: true
            case .vote, .entry: false
            }
        }
    }
}

extension SimulationRun {
    /// Checks that the member could recover from a power failure now, with everything that it has
    /// acknowledged.
    ///
    /// - Parameter operation: One that completes first, ahead of the other lanes.
    func probePower(of member: Member, after operation: DiskOperation? = nil) {
        guard !Exemption.probeOfDamagedDisk.applies(if: member.isDamaged), !member.disk.hasLostPower
        else { return }
        Check.powerProbe.decided()
        var disk = powerProbe.afterLoss(member.disk, completing: operation)
        guarded { () throws(Violation) in try probeDamage(of: member, on: disk) }
        let isCorrupt: Bool = powerProbe.corruptsHeader()
        if isCorrupt {
            Check.corruptHeader.decided()
            disk.corrupt(member.lastBatch.file, sector: 0)
        }
        guarded { () throws(Violation) in
            let recovered: RecoveredReplica
            do throws(LogError) {
                recovered = try RecoveredReplica.open(
                    &disk, identity: member.identity, limits: scenario.settings.store,
                    pieces: scenario.settings.snapshotChunkSizes)
            } catch {
                // A member may refuse a corrupt directory, but must not start without its data.
                if isCorrupt { return }
                throw Violation(
                    "PowerProbe", "\(member.id) could not start after a power failure now: \(error)"
                )
            }
            var account = member.durableState
            try checkRecovered(recovered, of: member, account: &account, afterPowerLoss: true)
        }
    }
}
