import MartletRaftCore
import MartletReplica

/// One step of a request's latency. Steps may overlap, because all members write an entry to disk
/// in parallel.
struct RequestStep: Equatable, Sendable {
    enum Kind: String, Sendable, CaseIterable {
        /// The time until the entry is in this member's log. On a follower, it includes the trip
        /// through the leader.
        case queue
        /// The time until the entry is durable on this member.
        case sync
        /// The time until this member learns of the commit or, for a read, until leadership is
        /// confirmed.
        case quorum
        /// The time until the entry is applied and the response is sent.
        case apply
    }

    var kind: Kind
    /// The start and end, in nanoseconds of the system clock.
    var begin: UInt64
    var end: UInt64

    var nanoseconds: UInt64 { end - begin }
}

extension EntryTimes {
    /// Returns the steps of a request, from its arrival to its response.
    func steps(
        of wait: ClientResponse.Wait, from begin: UInt64, to end: UInt64, loopBegan: UInt64
    ) -> [RequestStep] {
        func within(_ time: UInt64) -> UInt64 { min(max(time, begin), end) }
        switch wait {
        case .none: return []
        case .entry(let index):
            let logged = within(time(index, \.last) ?? begin)
            // The other members may have committed the entry before this disk synced it.
            let durable = within(time(index, \.durable) ?? end)
            let committed = max(within(time(index, \.committed) ?? end), logged)
            return [
                RequestStep(kind: .queue, begin: begin, end: logged),
                RequestStep(kind: .sync, begin: logged, end: max(durable, logged)),
                RequestStep(kind: .quorum, begin: logged, end: committed),
                RequestStep(kind: .apply, begin: committed, end: end),
            ]
        case .round(let endedAt):
            let confirmed = within(loopBegan + endedAt * 1_000)
            return [
                RequestStep(kind: .quorum, begin: begin, end: confirmed),
                RequestStep(kind: .apply, begin: confirmed, end: end),
            ]
        }
    }
}

extension [RequestStep] {
    /// The step that delayed the response most. If the local sync finished before the commit, only
    /// the time after the sync counts as quorum. Otherwise the sync delayed nothing.
    var longest: RequestStep.Kind? {
        guard let end = map(\.end).max(), let begin = map(\.begin).min(), end > begin else {
            return nil
        }
        let sync = first { $0.kind == .sync }
        let quorum = first { $0.kind == .quorum }
        func waited(_ step: RequestStep) -> UInt64 {
            guard let sync, let quorum, sync.end <= quorum.end else {
                return step.kind == .sync ? 0 : step.nanoseconds
            }
            return step.kind == .quorum ? quorum.end - sync.end : step.nanoseconds
        }
        return self.max { waited($0) < waited($1) }?.kind
    }
}
