import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// Greedy clients, memory pressure and hung disks, and the guarantees that hold under them.
extension SimulationRun {
    /// Every other session shares one connection, which is the greedy client.
    static func client(ofSession session: Int) -> ClientID {
        session % 2 == 0 ? 1 : ClientID(session + 1)
    }

    func hangDisk() {
        guard let victim = faults.random.chance(700) ? leadingMember : faults.random.pick(members)
        else { return }
        let timeout: Microseconds = scenario.settings.raft.electionTimeoutMicroseconds
        let duration: Microseconds = faults.random.draw(timeout / 2...8 * timeout)
        log("n\(victim.id)'s disk hangs for \(duration / 1_000) ms")
        victim.diskStallsUntil = min(now + duration, scenario.faultMicroseconds)
    }

    /// Simulates the server's memory budget, which is either exhausted or pauses one client that
    /// does not read.
    func applyPressure() {
        guard let member = faults.random.pick(runningMembers), let process = member.process
        else { return }
        let session: Int = faults.random.index(clients.sessions.count)
        let client: ClientID? = faults.random.chance(500) ? nil : Self.client(ofSession: session)
        if let client {
            log("n\(member.id) pauses connection \(client)")
            process.pausedClients.insert(client)
            deliver(.clientPaused(client), to: member)
        } else {
            log("n\(member.id)'s memory budget is exhausted")
            process.isMemoryFull = true
            deliver(.memoryFull(true), to: member)
        }
        let end: Microseconds = now + faults.random.draw(UInt64(1_000)...4_000_000)
        queue.schedule(
            .pressureEnds(member: member.position, boot: member.boot, client: client),
            at: min(end, scenario.faultMicroseconds))
    }

    func relieve(_ member: Member, client: ClientID?) {
        if let client {
            member.process?.pausedClients.remove(client)
            deliver(.clientResumed(client), to: member)
        } else {
            member.process?.isMemoryFull = false
            deliver(.memoryFull(false), to: member)
        }
    }

    /// Checks that no range is served to a paused client, and none beyond its share while the budget is
    /// exhausted.
    ///
    /// - Parameter message: The response, or nil if it is streamed in steps.
    func checkMemoryBudget(serving request: RequestID, _ message: [UInt8]?, at member: Member) {
        // The limit is an estimate that leaves out headers and field tags.
        let limits: SchedulingSettings = scenario.settings.scheduling
        let smallBytes: Int =
            2 * max(64 * limits.smallRequestWork, limits.keptMemoryBytes, limits.minShareBytes)
            + 100
        // A response in steps holds two chunks at a time.
        let heldBytes: Int = message?.count ?? 2 * scenario.settings.directRange.bytes
        let limit: Int = message == nil ? limits.keptMemoryBytes : smallBytes
        guard let process = member.process, process.isMemoryFull || !process.pausedClients.isEmpty,
            let call = clients.requests[request], case .range = call.operation
        else { return }
        Check.memoryBudget.decided()
        let isPaused: Bool = process.pausedClients.contains(Self.client(ofSession: call.session))
        let exceedsBudget: Bool = process.isMemoryFull && heldBytes > limit
        guard isPaused || exceedsBudget else { return }
        report("MemoryBudget", "\(call.summary) is served despite the memory budget")
    }

    /// Checks that a leader change fails no write before its deadline, unless its member received a
    /// snapshot.
    func checkFailover(of call: SimulatedRequest, _ error: EtcdError, at member: Member)
        throws(Violation)
    {
        let patience: Microseconds = min(
            call.timeoutMicroseconds ?? .max, scenario.settings.requestTimeoutMicroseconds)
        guard call.isWrite, error == .timeoutDueToLeaderFailure else { return }
        // Half of the timeout is well before the deadline on any clock that does not jump.
        if now >= call.invokedAt + patience / 2 { return Check.failover.decided() }
        let lastSnapshot: Microseconds = member.process?.lastSnapshotReceived ?? .max
        guard
            !Exemption.failoverAfterSnapshot.applies(if: lastSnapshot >= call.invokedAt),
            !Exemption.failoverWithClockJumps.applies(if: scenario.machine.jumps),
            !Exemption.failoverWithCorruption.applies(if: members.contains(where: \.wasCorrupt))
        else { return }
        throw Violation("Failover", "\(call.summary) failed although it could be retried")
    }
}
