import KVCore
import Logging
import MartletReplica
import NIOCore

/// Takes the memory of a full budget back from clients that exceed their share and are stalled or
/// slow. They lose their lagging watch streams or else their connection, and see UNAVAILABLE.
final class Evictions {
    /// How long a connection may make no progress.
    private static let stallLimit: TimeAmount = .seconds(2)
    /// How long it may keep others waiting although it makes progress, or wait to be read.
    private static let slowLimit: TimeAmount = .seconds(5)

    /// Returns whether requests or watchers wait in the replica.
    var isWorkWaiting: () -> Bool = { false }
    /// The number of connections that were closed or lost streams.
    private(set) var count: UInt64 = 0
    private let logger: Logger

    init(logger: Logger) { self.logger = logger }

    func review(_ holders: [ClientAccount], of budget: MemoryBudget, now: NIODeadline) {
        var stalled: [ClientAccount] = []
        var slow: [ClientAccount] = []
        for account in holders {
            let share: Int = budget.share(of: account)
            let isBuffering: Bool = account.unsentBytes + account.partialBytes > 0
            let isSlow: Bool =
                account.unsentBytes + account.backlogBytes > share
                || account.throttle.pass == .granted
            account.stalledSince = isBuffering ? min(account.stalledSince, now) : .distantFuture
            account.slowSince = isSlow ? min(account.slowSince, now) : .distantFuture
            guard budget.isFull, account.heldBytes > share else { continue }
            let limit: TimeAmount = account.throttle.pausesInput ? Self.slowLimit : Self.stallLimit
            if account.stalledSince <= now - limit {
                stalled.append(account)
            } else if account.slowSince <= now - Self.slowLimit {
                slow.append(account)
            }
        }
        var victims: [ClientAccount] = stalled.sorted { $0.heldBytes > $1.heldBytes }
        if slow.count > 1, holders.contains(where: \.throttle.pausesInput) || isWorkWaiting() {
            // A resumed watch repeats its whole revision, so the oldest may finish.
            slow.sort { ($0.slowSince, $0.id.connection) > ($1.slowSince, $1.id.connection) }
            victims += slow.dropLast()
        }
        evict(victims, of: budget)
    }

    private func evict(_ victims: [ClientAccount], of budget: MemoryBudget) {
        var excess: Int = budget.usedBytes - budget.limitBytes / 2
        let earlier: UInt64 = count
        for account in victims where excess > 0 {
            excess -= account.heldBytes
            guard !account.throttle.isEvicted else { continue }
            count += 1
            let share: Int = budget.share(of: account)
            account.endSlowWatches()
            account.measure()
            guard account.heldBytes > share else { continue }
            account.throttle.isEvicted = true
            account.connection?.close()
        }
        guard count > earlier else { return }
        logger.warning(
            """
            the client memory budget is full: ending the watches or connections of slow clients; \
            find them with `kvctl top`, or raise --client-memory-bytes
            """, metadata: ["connections": "\(count - earlier)", "budget": "\(budget.limitBytes)"])
    }
}
