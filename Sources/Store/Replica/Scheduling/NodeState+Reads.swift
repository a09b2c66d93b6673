import EtcdWire
import KVCore

/// How reads share the budget of a turn.
extension NodeState {
    /// The fixed cost of a bulk read. Its response does not show all the work, because filters hide
    /// visited keys.
    private static let bulkReadWork: Int = 128

    /// Whether a read may be served now, instead of waiting in its lane.
    @inline(__always)
    func mayRead(in lane: RequestQueue.Lane, for client: ClientID) -> Bool {
        queue.isClear(lane, for: client)
            && budget.allows(lane == .smallReads ? .smallReads : .bulkReads)
    }

    /// - Parameter earlierWork: `responseWork` before the read was served.
    @inline(__always)
    mutating func chargeRead(in lane: RequestQueue.Lane, since earlierWork: Int) {
        let work: Int = responseWork &- earlierWork
        if lane == .smallReads {
            budget.spend(work + Work.item, on: .smallReads)
        } else {
            budget.spend(work + Self.bulkReadWork, on: .bulkReads)
        }
    }

    mutating func enqueue(
        _ read: PendingRead, in lane: RequestQueue.Lane, deadline: RequestDeadline
    ) {
        guard let request = read.request else {
            preconditionFailure("a queued read must have a request ID")
        }
        var lane: RequestQueue.Lane = lane
        // Turns count requests, so a small value must not take them with large ones.
        if lane == .smallReads, case .range(let range) = read.kind,
            let bytes = responseBytes(of: [.range(range.value)], by: read.principal, upTo: .max),
            isBulk(Work.of(bytes: bytes))
        {
            lane = .bulkReads
        }
        queue.add(.read(read), to: lane, request: request, client: read.client, deadline: deadline)
    }

    /// Queues a serializable read.
    mutating func enqueue(_ kind: PendingRead.Kind, for request: ClientRequest) {
        let read = PendingRead(
            request: request.id, kind: kind, principal: request.principal, client: request.client)
        enqueue(read, in: kind.lane ?? .bulkReads, deadline: deadline(of: request))
    }

    /// The size up to which a write's response is built at once. The shell paces a larger one.
    var responseBounds: RangeBounds {
        guard queue.isMemoryFull else { return settings.directRange }
        return RangeBounds(
            visits: settings.directRange.visits,
            bytes: min(settings.directRange.bytes, settings.scheduling.minShareBytes))
    }

    /// False if the response to a read is known to fit into its client's share of a full budget.
    func mayBeLarge(_ read: PendingRead) -> Bool {
        let allowance: Int = queue.clients.allowance(of: read.client, settings.scheduling)
        // A response in steps holds one chunk that is being read and one that is being sent.
        let fitsInSteps: Bool =
            queue.clients.shares.share(of: read.client, in: settings.scheduling.keptMemoryBytes) / 2
            > settings.directRange.bytes
        let operations: [RequestOperation]
        if case .range(let range) = read.kind {
            operations = [.range(range.value)]
        } else if case .txn(let txn) = read.kind {
            operations = txn.value.success + txn.value.failure
        } else {
            return read.kind.lane == .bulkReads && !fitsInSteps
        }
        return responseBytes(of: operations, by: read.principal, upTo: allowance)
            .map { $0 > allowance } ?? !fitsInSteps
    }

    /// Returns nil if the ranges are too large to be measured at once.
    private func responseBytes(
        of operations: [RequestOperation], by principal: Principal?, upTo limit: Int
    ) -> Int? {
        let bounds = RangeBounds(
            visits: settings.directRange.visits / max(1, operations.count),
            bytes: min(settings.directRange.bytes, limit))
        var total: Int = 0
        for operation in operations {
            guard case .range(let range) = operation else { return nil }
            do throws(EtcdError) {
                // The last key-value may exceed the bounds.
                guard let outcome = try store.range(range, within: bounds, by: principal) else {
                    return nil
                }
                total += outcome.encodedSizeBound
            } catch {
                continue
            }
        }
        return total
    }
}

extension RangeRequest {
    var lane: RequestQueue.Lane { rangeEnd.isEmpty ? .smallReads : .bulkReads }
}

extension PendingRead.Kind {
    /// The read's lane, or nil if it never waits for other reads: lease requests, probes and
    /// operator requests.
    var lane: RequestQueue.Lane? {
        switch self {
        case .range(let range): range.value.lane
        case .auth: .smallReads
        case .txn, .leases, .extensionRequest: .bulkReads
        case .members, .alarms, .barrier, .admission, .watch, .lease: nil
        }
    }
}
