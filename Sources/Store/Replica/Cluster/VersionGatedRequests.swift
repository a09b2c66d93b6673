import MartletRaftCore

/// Requests that need a higher cluster version. They wait briefly before they are rejected, because
/// a new cluster raises its version just after startup.
struct VersionGatedRequests: ~Copyable {
    private struct Item {
        let request: ClientRequest
        let version: UInt32
        /// The failure at the deadline, or nil if the request then proceeds under the older
        /// version.
        let failure: RequestFailure?
        let since: Microseconds
        let deadline: Microseconds
    }

    static let maxWaitMicroseconds: Microseconds = 2_000_000

    private var items: [Item] = []

    var count: Int { items.count }

    /// Returns when the next request is due under this cluster version.
    func nextDeadline(under version: UInt32, now: Microseconds) -> Microseconds {
        items.reduce(.max) { min($0, $1.version <= version ? now : $1.deadline) }
    }

    mutating func add(
        _ request: ClientRequest, for version: UInt32, otherwise rejection: RequestFailure?,
        during wait: ClosedRange<Microseconds>
    ) {
        items.append(
            Item(
                request: request, version: version, failure: rejection, since: wait.lowerBound,
                deadline: wait.upperBound))
    }

    mutating func cancel(_ request: RequestID) { items.removeAll { $0.request.id == request } }

    /// Removes and returns the requests that can now proceed or must be rejected.
    mutating func takeDue(
        under version: UInt32, now: Microseconds
    ) -> [(request: ClientRequest, refusal: RequestFailure?)] {
        let due = items.filter { $0.version <= version || $0.deadline <= now }
        items.removeAll { $0.version <= version || $0.deadline <= now }
        return due.map { item in
            var request = item.request
            request.waitedMicroseconds += now - item.since
            return (request, item.version <= version ? nil : item.failure)
        }
    }
}
