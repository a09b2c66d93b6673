import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// Streams large ranges as the server does: in steps that interleave with other events.
extension SimulationRun {
    func beginRange(
        _ request: RequestID, _ range: LargeResponse, _ view: StoreView, of member: Member
    ) {
        log("n\(member.id) starts a large range at \(range.revision) (request \(request))")
        member.process?.ranges.start(request, range, on: view)
        member.process?.rangeBytes[request] = []
        scheduleStep(request, member)
    }

    private func scheduleStep(_ request: RequestID, _ member: Member) {
        // Occasionally the client is slow.
        let longest: UInt64 = rangeRandom.chance(50) ? 300_000 : 2_000
        schedule(
            .range(member: member.position, boot: member.boot, request),
            in: rangeRandom.draw(10...longest))
    }

    func continueRange(_ request: RequestID, _ member: Member, boot: UInt64, _ event: Event) {
        guard member.boot == boot, let process = member.process else { return }
        if deferIfPaused(event, member) { return }
        if rangeRandom.chance(30) { process.ranges.sweep(isIdle: rangeRandom.chance(300)) }
        // Simulate a client so slow that its view is released, and a compaction can overtake it.
        if rangeRandom.chance(3) {
            for _ in 0...RangeReaders.heldSweeps { process.ranges.sweep(isIdle: false) }
        }
        if rangeRandom.chance(300) { process.ranges.use(process.replica.view()) }
        do throws(EtcdError) {
            // Use larger steps for many keys, so that the client does not time out.
            let keys = scenario.work.keys
            let step = try process.ranges.step(
                request, visits: rangeRandom.draw(1...max(6, keys / 10)),
                bytes: rangeRandom.draw(1...max(400, 4 * keys)))
            switch step {
            case nil: return
            case .measuring, .measured: break
            case .bytes(let bytes, let isLast):
                process.rangeBytes[request]? += bytes
                if isLast { return rangeEnded(request, member, process) }
            }
            scheduleStep(request, member)
        } catch {
            process.endRange(request)
            log("n\(member.id) aborts request \(request): \(error.message)")
            // The client sees a stream reset.
            Exemption.abortedRange.applies()
            guard let call = clients.requests.removeValue(forKey: request) else { return }
            clients.sessions[call.session].requestID = nil
            clients.oracle.abandoned(call)
            clients.history.abandoned(call)
        }
    }

    private func rangeEnded(_ request: RequestID, _ member: Member, _ process: Member.Process) {
        guard let message = process.rangeBytes.removeValue(forKey: request) else { return }
        noteInTrace(message)
        handleResponse(request, .success(message), by: member)
    }
}

extension Member.Process {
    /// Ends a range that was abandoned or has failed.
    func endRange(_ request: RequestID) {
        ranges.end(request)
        rangeBytes[request] = nil
    }
}
