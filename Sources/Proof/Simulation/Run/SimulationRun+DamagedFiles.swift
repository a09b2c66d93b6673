import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Damage to whole files, and the checks of a directory's contents.
extension SimulationRun {
    // MARK: - A stopped member

    /// Damages one file in a copy of a stopped member's directory. A start must recover everything
    /// that the member has acknowledged, or refuse without a change.
    func probeDamage(of member: Member, on intact: SimulatedDisk) throws(Violation) {
        var disk: SimulatedDisk = intact
        guard let files = try? disk.list(), let (file, damage) = powerProbe.drawDamage(to: files)
        else { return }
        // Nothing shows that the last batch, or a segment without a successor, was ever written.
        let isLast: Bool = file == files.last { $0.hasPrefix("log-") }
        guard !file.hasPrefix("log-") || (!isLast && damage != .flipped) else { return }
        Check.damagedFile.decided()
        disk.damage(file, damage)
        let calls: Int = disk.callCount
        let recovered: RecoveredReplica
        do throws(LogError) {
            let isEmpty: Bool = try DirectoryOwner(of: &disk).identity == nil
            recovered = try RecoveredReplica.open(
                &disk, identity: member.identity, limits: scenario.settings.store,
                pieces: scenario.settings.snapshotChunkSizes)
            // A member that has logged nothing yet may begin again.
            if isEmpty, recovered.logPositions.last!.index > 0 || recovered.recordedVote.term > 0 {
                return report("DamagedFile", "\(member.id) would start empty, \(file) \(damage)")
            }
        } catch {
            guard disk.callCount == calls else {
                throw Violation("DamagedFile", "\(member.id) changes files, and refuses: \(error)")
            }
            return
        }
        var account: DurableStateModel = member.durableState
        do throws(Violation) {
            try checkRecovered(recovered, of: member, account: &account, afterPowerLoss: true)
        } catch {
            throw Violation("DamagedFile", "\(file) \(damage): \(error)")
        }
    }

    // MARK: - A running member

    // Each of these damages a file just before the member reads it. For other damage, see
    // `rotFiles`.

    func damageSegment(readBy operation: DiskOperation, of member: Member) {
        guard case .read(let file, _, _) = operation.steps.first else { return }
        damage(file, of: member, [.deleted, .emptied, .zeroed])
    }

    func damageSnapshot(sentIn transfer: SnapshotTransfer) {
        guard transfer.failure == nil, transfer.snapshot.bytes.count > 0 else { return }
        let size: Int? = try? transfer.sender.disk.byteCount(of: transfer.snapshot.file)
        guard transfer.snapshot.bytes.count < size ?? 0 else { return }
        damage(transfer.snapshot.file, of: transfer.sender, [.deleted, .emptied])
    }

    func damageIncomingSnapshot(of member: Member) {
        damage(SnapshotName.incoming, of: member, SimulatedDisk.Damage.allCases)
    }

    private func damage(_ file: String, of member: Member, _ kinds: [SimulatedDisk.Damage]) {
        guard phase == .faults, scenario.disk.damagePermille > 0,
            faults.random.chance(scenario.disk.damagePermille), let kind = faults.random.pick(kinds)
        else { return }
        log("n\(member.id)'s \(file) is \(kind)")
        member.disk.damage(file, kind, isOpen: file == member.lastBatch.file)
    }

    func repairs(_ error: LogError, of member: Member) {
        log("n\(member.id) repairs its directory: \(error.cause)")
        // A leader's snapshot can replace a file of corrupt state while it is read.
        guard !scenario.disk.damagesFiles, !member.isDamaged, !member.wasCorrupt else {
            return
        }
        report("NoFalseAlarms", "\(member.id) repairs an intact directory: \(error.cause)")
    }

    // MARK: - At rest

    /// Checks that each healed member keeps one snapshot, and has replaced its damaged files.
    func checkDirectories() {
        for member in healed.map({ members[$0] }) where isServing(member) && violation == nil {
            guard let process = member.process, member.snapshotJob == nil,
                member.lanes.allSatisfy(\.isEmpty), let files = try? member.disk.list()
            else { continue }
            Check.singleSnapshot.decided()
            let needed: [String] =
                [SnapshotName.file(process.replica.snapshotIndex)]
                + process.transfers.values.map(\.snapshot.file)
            let others = files.filter { SnapshotName.index($0) != nil && !needed.contains($0) }
            guard others.isEmpty else {
                return report("SingleSnapshot", "\(member.id) keeps \(others) beside \(needed[0])")
            }
            let isRotten: Bool =
                scenario.disk.rotsEveryMicroseconds > 0 && !scrub(member, process).isEmpty
            if process.replica.isRepairing || isRotten {
                return report("RepairedFiles", "\(member.id) has not finished its repair")
            }
            if scenario.disk.damagesFiles {
                Check.repairedFiles.decided()
                probePower(of: member)
            }
        }
    }
}
