import EtcdWire
import KVClient

/// Runs a subscriber's watches of the stable values and of the rollouts, until it is released.
final class SubscriberWatches: Sendable {
    enum Origin {
        case stable
        case rollouts
    }

    struct Update: Sendable {
        let origin: Origin
        let content: RangeUpdate
        fileprivate let taken: Latch = .init()
    }

    /// Passes one watch's updates to the consumer, and makes the watch wait if that stalls. The
    /// server then holds the backlog, as for any other watch.
    struct Outlet {
        static let maxPendingUpdates: Int = 16

        let origin: Origin
        let queue: AsyncStream<Update>.Continuation
        var pending: [Latch] = []

        mutating func send(_ content: RangeUpdate) async {
            let update = Update(origin: origin, content: content)
            queue.yield(update)
            pending.append(update.taken)
            if pending.count == Self.maxPendingUpdates { await pending.removeFirst().wait() }
        }
    }

    private enum FollowRolloutsResult {
        case needsOtherRange
        case ended
    }

    private let updates: AsyncStream<Update>
    private let task: Task<Void, Never>

    init(_ followed: SubscriberRange) {
        let (updates, queue) = AsyncStream<Update>.makeStream()
        self.updates = updates
        task = Task {
            await withDiscardingTaskGroup { group in
                group.addTask { await Self.followStable(followed, queue) }
                var outlet = Outlet(origin: .rollouts, queue: queue)
                guard let shared = followed.feed?.updates(for: followed.range) else {
                    return await Self.followRollouts(followed) { await outlet.send($0) }
                }
                for await update in shared { await outlet.send(update) }
            }
            queue.finish()
        }
        queue.onTermination = { [task] _ in task.cancel() }
    }

    deinit { task.cancel() }

    /// Nil if the task is cancelled.
    func next() async -> Update? {
        var iterator = updates.makeAsyncIterator()
        let update = await iterator.next()
        update?.taken.open()
        return update
    }

    private static func updates(
        of range: KeyRange, _ followed: SubscriberRange
    ) -> RetriedRange<FollowedRange> {
        followed.client.follow(range).retryingRejections(backoff: .afterUsualRejection)
    }

    private static func followStable(
        _ followed: SubscriberRange, _ queue: AsyncStream<Update>.Continuation
    ) async {
        var outlet = Outlet(origin: .stable, queue: queue)
        for await update in updates(of: followed.range, followed) { await outlet.send(update) }
        if !Task.isCancelled { await outlet.send(.interrupted(.clientShutDown)) }
    }

    static func followRollouts(_ followed: SubscriberRange, send: (RangeUpdate) async -> Void) async
    {
        var withFailures: Bool = false
        while await followRollouts(followed, withFailures, send) == .needsOtherRange {
            withFailures.toggle()
        }
    }

    /// Follows the rollouts for as long as `withFailures` is what the subscriber needs. Failure
    /// reports sort first, so one range serves either way, and no revision arrives in parts.
    private static func followRollouts(
        _ followed: SubscriberRange, _ withFailures: Bool, _ send: (RangeUpdate) async -> Void
    ) async -> FollowRolloutsResult {
        let range = KeyRange.range(
            withFailures ? ReservedKeys.rollouts : ReservedKeys.rolloutRecords,
            KeyRange.prefixEnd(ReservedKeys.rollouts))
        var view = SubscriberView(followed.subscriber, followed.range)
        for await update in updates(of: range, followed) {
            switch update {
            case .state(let pairs, _): view.replaceRollouts(with: pairs)
            case .changes(let events, _): _ = view.applyRollouts(events)
            case .interrupted(let error) where error.kind == .refused(.permissionDenied):
                followed.rolloutsDenied(error)
                await send(.state([], revision: 0))
                continue
            case .interrupted, .resumed:
                await send(update)
                continue
            }
            _ = view.takeChanges()
            guard view.dependsOnFailures == withFailures else {
                // Without its failure reports, a stopped rollout would seem to run.
                if withFailures { await send(update) }
                return .needsOtherRange
            }
            await send(update)
        }
        return .ended
    }
}
