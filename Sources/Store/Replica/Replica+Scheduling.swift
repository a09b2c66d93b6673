import EtcdWire
import MartletRaftCore

/// Continues the work that earlier turns have left, as far as this turn's budget allows.
extension Replica {
    /// Runs deferred work, and returns whether there was any. Raft's effects must have been
    /// executed first.
    mutating func runDeferredWork() -> Bool {
        var didWork: Bool = false
        if isApplyDeferred, node.budget.allows(.apply) {
            isApplyDeferred = false
            apply(through: node.core.commitIndex)
            didWork = true
        }
        guard node.queue.count > 0 else { return didWork }
        for lane in RequestQueue.Lane.allCases {
            while node.queue.hasTurns(in: lane), hasCapacity(in: lane),
                let (job, deadline) = node.queue.popFirst(in: lane)
            {
                didWork = true
                switch job {
                case .read(let read): serve(read, in: lane, deadline: deadline)
                case .write(let kind, let body, let request, let work):
                    writes.start(kind, body, for: request, work: work, deadline: deadline, &node)
                }
            }
        }
        return didWork
    }

    private func hasCapacity(in lane: RequestQueue.Lane) -> Bool {
        switch lane {
        case .smallReads: node.budget.allows(.smallReads)
        case .bulkReads, .awaitingMemory: node.budget.allows(.bulkReads)
        case .smallWrites, .bulkWrites: writes.isWindowOpen(in: lane, node)
        }
    }

    /// When deferred work is next due. Writes need no timer, because only an event frees their
    /// window.
    var deferredWorkDeadline: Microseconds {
        let hasWork: Bool =
            isApplyDeferred || node.queue.hasTurns(in: .smallReads)
            || node.queue.hasTurns(in: .bulkReads) || node.queue.hasTurns(in: .awaitingMemory)
        return hasWork ? min(node.nextTurn, node.queue.nextDeadline) : node.queue.nextDeadline
    }

    mutating func failExpiredRequests() {
        while let request = node.queue.removeExpired(now: node.now) {
            writes.failQueued(request, &node)
        }
    }
}
