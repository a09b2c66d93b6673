import KVCore
import MartletDurableLog
import MartletRaftCore

/// Routes Raft's effects and the log's outputs to the components.
extension Replica {
    /// Processes the effects of Raft and the outputs of the log until neither has any left.
    mutating func settle() {
        var hasDecided: Bool
        repeat {
            if node.restoreGate.mode != .open { refuseReadsWithoutLeader() }
            if node.isBehind { refuseWaitingReads() }
            reads.startRound(&node)
            writes.sendForwards(&node)
            updateCommitInterest()
            hasDecided = executeRaftEffects()
            if !hasDecided { hasDecided = runDeferredWork() }
            if membership.reviewHeldChange(&node, &writes) { hasDecided = true }
            erasure.review(&node, snapshots, &records)
            snapshots.compactCondemnedLog(&node)
            drainLog()
        } while hasDecided || !logOutputs.isEmpty || !node.forwards.isEmpty
        watches.deliver(&node)
        snapshots.cancelTransfersIfDeposed(&node)
        snapshots.sendRequestedSnapshots(&node, corruption)
        snapshots.takeSnapshotIfDue(&node, corruption)
        snapshots.removeObsoleteSnapshots(&node, corruption)
        records.beginIfDue(&node)
        endRepairIfDone()
        node.trimTail()
    }

    /// Executes Raft's pending effects, and returns whether there were any.
    private mutating func executeRaftEffects() -> Bool {
        if !raftEffects.isEmpty { raftEffects.removeAll(keepingCapacity: true) }
        node.core.flush(into: &raftEffects)
        for effect in raftEffects { execute(effect) }
        return !raftEffects.isEmpty
    }

    private mutating func execute(_ effect: Effect) {
        switch effect {
        case .persist(let persist):
            diskStall.writeBegan(persist.token, now: node.now)
            replicator.write(persist, &node, &snapshots)
        case .send(let message): replicator.send(message, &node)
        case .commit(let index): apply(through: index)
        case .readReady(let context, let index):
            reads.pending.confirm(context: context, index: index, now: node.now)
            serveReads()
        case .readFailed(let context): reads.pending.fail(context: context, now: node.now)
        case .readLog(let peer, let range): replicator.readLog(range, for: peer, &node)
        case .sendSnapshot(let peer): snapshots.streamSnapshot(to: peer, &node, corruption)
        case .wantSnapshot: snapshots.request()
        case .restoreSnapshot(let mark): restore(mark)
        case .becameLeader(let term, let noOpIndex):
            node.tail.append(
                Envelope.encode(kind: .noop, origin: Replica.noOrigin, body: []), at: noOpIndex)
            becameLeader(term: term)
        case .following(let leader, let term): leaderChanged(to: leader, term: term)
        case .diverged(let index, let leader):
            node.stop(.diverged(index: index, leader: leader))
        case .peerFault(let peer, let reason):
            node.effects.append(.peerFault(peer, PeerFault(reason: reason)))
        }
    }

    private mutating func drainLog() {
        if !logOutputs.isEmpty { logOutputs.removeAll(keepingCapacity: true) }
        node.log.drain(into: &logOutputs)
        for output in logOutputs {
            switch output {
            case .perform(let operation): node.effects.append(.disk(operation))
            case .durable(let token):
                diskStall.becameDurable(token)
                replicator.becameDurable(token, &node)
            case .entries(let request, let entries): logRead(request, entries: entries)
            case .entriesGone(let request): logRead(request, entries: [])
            case .damaged(let error): node.beginRepair(error)
            case .diskSpaceChanged:
                diskSpace.spaceChanged(&node)
                if !node.log.isDiskFull { snapshots.diskSpaceReturned() }
            case .failed(let error): node.stop(.log(error))
            }
        }
    }

    private mutating func logRead(_ request: UInt64, entries: [LogEntry]) {
        guard replicator.beginReadBack(request, entries: entries, &node) else { return }
        _ = executeRaftEffects()
        replicator.endReadBack()
    }

    private mutating func leaderChanged(to leader: MemberID?, term: Term) {
        succession.leaderChanged(to: leader, term: term, &node)
        preference.leaderChanged(to: leader, term: term, &node)
        reviewLag()
        leases.expirer.stepDown()
        reads.pending.resume()
        node.effects.append(.leaderChanged(leader: leader, term: term))
        reads.pending.restart()
        if let leader {
            transfers.end(successor: leader, &node)
            writes.sendUnsentWrites(&node)
            leases.resendPending(&node, &reads)
            announcer.announceIfNeeded(&node)
        }
    }

    private mutating func becameLeader(term: Term) {
        succession.leaderChanged(to: node.id, term: term, &node)
        writes.backlog = ApplyBacklog()
        preference.leaderChanged(to: node.id, term: term, &node)
        reviewLag()
        leases.expirer.clock.stop()
        versionManager.becameLeader(&node)
        diskSpace.becameLeader(node)
        node.effects.append(.leaderChanged(leader: node.id, term: term))
        reads.pending.restart()
        writes.sendUnsentWrites(&node)
        leases.resendPending(&node, &reads)
        announcer.announceIfNeeded(&node)
    }

    private mutating func updateCommitInterest() {
        let isWaiting =
            writes.pending.count > 0 || reads.pending.count > 0 || leases.pendingCount > 0
            || watches.watcherCount > 0
        let wanted = !node.core.isLeader && isWaiting
        guard wanted != reportedCommitInterest else { return }
        reportedCommitInterest = wanted
        node.core.step(.commitInterest(wanted), now: node.now)
    }
}
