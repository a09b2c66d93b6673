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
        queue.add(.read(read), to: lane, request: request, client: read.client, deadline: deadline)
    }

    /// Queues a serializable read.
    mutating func enqueue(_ kind: PendingRead.Kind, for request: ClientRequest) {
        let read: PendingRead = PendingRead(
            request: request.id, kind: kind, principal: request.principal, client: request.client)
        enqueue(read, in: kind.lane ?? .bulkReads, deadline: deadline(of: request))
    }

    /// False if the response to a read is known to be small.
    func mayBeLarge(_ read: PendingRead) -> Bool {
        guard case .range(let range) = read.kind else { return read.kind.lane == .bulkReads }
        let small: RangeBounds = RangeBounds(
            visits: settings.directRange.visits,
            bytes: min(
                settings.directRange.bytes, settings.scheduling.smallRequestWork * Work.bytesPerUnit
            ))
        do throws(EtcdError) {
            // The last key-value may exceed the bounds.
            let outcome: RangeOutcome? = try store.range(
                range.value, within: small, by: read.principal)
            return outcome.map { isBulk(Work.of(bytes: $0.encodedSizeBound)) } ?? true
        } catch {
            return false
        }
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
