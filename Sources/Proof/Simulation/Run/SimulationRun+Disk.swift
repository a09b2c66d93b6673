import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Runs disk operations. Lanes run in parallel, and the operations of one lane run in order.
extension SimulationRun {
    func enqueue(_ operation: DiskOperation, of member: Member) {
        let lane = Member.lane(operation.lane)
        member.lanes[lane].append(operation)
        if member.lanes[lane].count == 1 { begin(lane, of: member) }
    }

    private func begin(_ lane: Int, of member: Member) {
        let operation: DiskOperation = member.lanes[lane][0]
        // A file that may go now must not be needed now, however slow its removal turns out to be.
        if takesAFileAway(operation), powerProbe.isDueBeforeRemoval() {
            probePower(of: member, after: operation)
        }
        var delay = random.draw(scenario.disk.delayMicroseconds)
        if phase == .faults, random.chance(scenario.disk.stallPermille) { delay *= 100 }
        if phase == .faults, lane == 0, scenario.disk.slowMember == member.position {
            delay = min(delay * scenario.disk.slowFactor, Self.slowestMicroseconds)
        }
        if phase == .faults, takesAFileAway(operation) {
            delay = min(delay * scenario.disk.removalFactor, Self.slowestMicroseconds)
        }
        if lane == 0, member.diskStallsUntil > now + delay {
            delay = member.diskStallsUntil - now
        }
        schedule(.disk(member: member.position, boot: member.boot, lane: lane), in: delay)
    }

    /// Whether an operation removes or renames a file that may still be needed.
    private func takesAFileAway(_ operation: DiskOperation) -> Bool {
        switch operation.steps.first {
        case .remove, .rename, .removeSnapshots: true
        case .create, .allocate, .write, .sync, .read, .syncDirectory, nil: false
        }
    }

    /// The maximum latency of an operation on a slow disk.
    private static let slowestMicroseconds: Microseconds = 600_000

    func diskFinished(_ member: Member, boot: UInt64, lane: Int, _ event: Event) {
        guard member.boot == boot, member.isRunning else { return }
        if deferIfPaused(event, member) { return }
        let operation = member.lanes[lane].removeFirst()
        damageSegment(readBy: operation, of: member)
        let completion = perform(operation, steps: operation.steps.count, on: member)
        if member.disk.hasLostPower {
            losePower(member)
            return
        }
        if !member.lanes[lane].isEmpty { begin(lane, of: member) }
        if case .failure(let error) = completion.result {
            log("n\(member.id)'s disk: \(error)")
        }
        deliver(.diskCompleted(completion), to: member)
    }

    /// Performs the first `steps` calls of an operation and updates the model of the durable log.
    func perform(_ operation: DiskOperation, steps: Int, on member: Member) -> DiskCompletion {
        var buffers: [[UInt8]] = []
        for step in operation.steps.prefix(steps) {
            let single = DiskOperation(id: operation.id, lane: operation.lane, steps: [step])
            var batch: LogInspection.Batch?
            if case .write(let file, _, let bytes) = step {
                batch = LogInspection.batch(
                    in: bytes, writtenTo: file, directory: member.identity.directoryID)
            }
            if case .sync(member.badSegment) = step, phase == .faults {
                member.disk.failsAtCall = member.disk.callCount + 1
            }
            let completion = single.perform(on: &member.disk)
            if case .failure(let error) = completion.result, error.kind == .missing {
                return completion
            }
            if let batch { noteWritten(batch, of: member) }
            if batch != nil, case .write(let file, let offset, let bytes) = step {
                if file != member.lastBatch.file {
                    injectSyncFault(onSegment: file, of: member)
                }
                let previous = file == member.lastBatch.file ? member.lastBatch.offset : offset
                member.lastBatch = (file, offset, bytes, min(previous, offset))
            }
            switch completion.result {
            case .failure: return completion
            case .success(let read): buffers += read
            }
            if case .sync = step, operation.lane == .log {
                member.durableState.syncedAll()
            }
            if powerProbe.isDue(after: step, batch) { probePower(of: member) }
        }
        return DiskCompletion(operation: operation.id, result: .success(buffers))
    }

    /// Records a batch even if its write failed, because its records may still have reached the
    /// disk.
    private func noteWritten(_ batch: LogInspection.Batch, of member: Member) {
        guard !member.hasStaleDirectory else { return }
        guarded { () throws(Violation) in
            try member.durableState.wrote(batch, by: member.id, history: committedHistory)
        }
        for case .entry(let entry) in batch.records { noteWritten(entry) }
    }

    // MARK: - Snapshots

    func snapshotFinished(_ member: Member, boot: UInt64, _ event: Event) {
        guard member.boot == boot, let job = member.snapshotJob else { return }
        if deferIfPaused(event, member) { return }
        if injectTargetedFaults(at: .renamesSnapshot, on: member) {
            schedule(event, in: 1)
            return
        }
        member.snapshotJob = nil
        let outcome = job.run(on: &member.disk)
        if member.disk.hasLostPower {
            losePower(member)
            return
        }
        switch outcome {
        case .written: log("n\(member.id) wrote a snapshot at \(job.base.index)")
        case .failed(_, let error): log("n\(member.id) failed to write a snapshot: \(error)")
        }
        deliver(.snapshotWritten(outcome), to: member)
    }
}
