import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// The server's monitor and scrubber, and the damage that only they can find.
///
/// They run in nearly every scenario, so that `NoFalseAlarms` sees them read all kinds of intact logs.
extension SimulationRun {
    private static let stepsPerCheck: Int = 12

    func scheduleFileCheck(of member: Member) {
        let pause: Microseconds = scenario.disk.rotsEveryMicroseconds > 0 ? 150_000 : 1_500_000
        schedule(
            .task(member: member.position, boot: member.boot) { [unowned self, unowned member] in
                scheduleFileCheck(of: member)
                // They would find that damage before the transfers and reads that it is meant for.
                if scenario.disk.damagePermille == 0 { checkFiles(of: member) }
                checkErasure(of: member)
            }, in: pause)
    }

    private func checkFiles(of member: Member) {
        guard let process = member.process else { return }
        var found: [FileDamage] = process.replica.directoryCheck.damage(on: &member.disk)
        let pass: ScrubPass = process.scrubPass ?? makePass(of: member, process)
        found += (0..<Self.stepsPerCheck).compactMap { _ in pass.step(on: &member.disk) }
        process.scrubPass = pass.isFinished ? nil : pass
        for damage in found { deliver(.fileDamaged(damage), to: member) }
        guard found.isEmpty, process.awaitsRestart, phase == .faults,
            !process.replica.isReplacingFiles, scrub(member, process).isEmpty
        else { return }
        // The member sees nothing wrong with its files any more, so it must be able to start.
        process.awaitsRestart = false
        Check.repairedFiles.decided()
        probePower(of: member)
        if faults.random.chance(200) { losePower(member) }
    }

    private func makePass(of member: Member, _ process: Member.Process) -> ScrubPass {
        ScrubPass(process.replica.neededFiles, identity: member.identity, pieceBytes: 2_048)
    }

    /// Returns what a whole pass finds now.
    func scrub(_ member: Member, _ process: Member.Process) -> [FileDamage] {
        let pass: ScrubPass = makePass(of: member, process)
        var found: [FileDamage] = []
        while !pass.isFinished {
            if let damage = pass.step(on: &member.disk) { found.append(damage) }
        }
        return found
    }

    /// Lets each healed member find all its damage, in time for `checkDirectories`.
    func finishScrubbing() {
        guard scenario.disk.rotsEveryMicroseconds > 0 else { return }
        for member in healed.map({ members[$0] }) {
            guard let process = member.process else { continue }
            for damage in scrub(member, process) { deliver(.fileDamaged(damage), to: member) }
        }
    }

    /// Damages one file of a running member, or all whose names start alike.
    func rotFiles() {
        guard let member = faults.random.pick(runningMembers), let process = member.process,
            let names = try? member.disk.list(), let chosen = faults.random.pick(names),
            let kind = faults.random.pick(SimulatedDisk.Damage.allCases + [.flipped, .deleted])
        else { return }
        let start: Substring = faults.random.chance(300) ? chosen.prefix(4) : chosen[...]
        for file in names where file.hasPrefix(start) && !file.hasSuffix(".tmp") {
            log("n\(member.id)'s \(file) is \(kind)")
            member.disk.damage(file, kind, isOpen: file == member.lastBatch.file)
        }
        process.awaitsRestart = true
    }
}
