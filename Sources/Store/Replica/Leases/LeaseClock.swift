import KVCore
import MartletBounds
import MartletRaftCore

/// Tracks lease deadlines on the leader's monotonic clock. It runs only on a leader.
///
/// A new leader cannot know when its predecessor last renewed a lease, so it gives each lease the
/// remaining TTL from the log plus an election timeout. A failover thus extends a lease by a
/// bounded time.
struct LeaseClock: ~Copyable {
    struct Item: Sendable {
        /// The lease's full TTL.
        var grantedSeconds: Int64
        var deadline: Microseconds
        /// The lease's key in the heap, which is never later than its deadline.
        var queuedAt: Microseconds
        /// When the latest effective renewal was received.
        var renewedFrom: Microseconds?
        var isExpiring = false
        /// Whether the log has a checkpoint of the remaining TTL, which must be cleared before a
        /// renewal takes effect.
        var hasCheckpoint: Bool
        /// When the latest pending renewal was received, and until when it keeps the lease alive.
        var hold: (receivedAt: Microseconds, until: Microseconds)?
        /// The latest expiry that earlier leaders may have promised. Set only while leaders change
        /// often, and until a renewal arrives.
        var inheritedEnd: Microseconds?

        var grantedMicroseconds: Microseconds { Microseconds(grantedSeconds) * 1_000_000 }

        mutating func release(for receivedAt: Microseconds) {
            if let held = hold?.receivedAt, held <= receivedAt { hold = nil }
        }
    }

    /// The items by lease, in `LeaseShard`s.
    struct Items: Sendable {
        fileprivate var shards: [[Int64: Item]] = Array(repeating: [:], count: LeaseShard.count)
        private(set) var count: Int = 0

        fileprivate(set) subscript(lease: Int64) -> Item? {
            get { shards[LeaseShard.of(lease)][lease] }
            set {
                let shard = LeaseShard.of(lease)
                count -= shards[shard].count
                shards[shard][lease] = newValue
                count += shards[shard].count
            }
        }
    }

    private(set) var isRunning = false
    private(set) var items = Items()
    /// The number of leases whose expiry is proposed but not applied. Only one expiry entry is in
    /// flight at a time, so that client writes interleave with a mass expiry.
    private var expiringCount = 0
    /// The deadline heap, with one entry per lease. A renewal does not move the entry; it is
    /// requeued when it becomes due.
    private(set) var queue = MinHeap<Int64>()
    /// The shard with which the checkpoint in progress continues, and when the one after it is due.
    private var checkpointRound: (shard: Int, next: Microseconds)?
    private(set) var nextCheckpoint: Microseconds = .max
    /// Schedules the more frequent checkpoints of leases with a last will.
    var willCheckpoints = WillCheckpoints()

    /// The interval between regular checkpoints.
    private var checkpointMicroseconds: Microseconds = 0
    /// The delay before the next checkpoint. For inherited leases, it starts at one second and
    /// doubles.
    private var checkpointPause: Microseconds = 0
    private var startedAt: Microseconds = 0

    /// No lease expires before this time.
    private var pausedUntil: Microseconds = 0

    var nextDeadline: Microseconds {
        guard isRunning else { return .max }
        let nextDue = expiringCount > 0 ? .max : queue.first?.key ?? .max
        return max(pausedUntil, min(nextDue, nextCheckpoint, willCheckpoints.nextDeadline))
    }

    /// Delays all expiries, because an expiry could not be proposed.
    mutating func pause(until time: Microseconds) { pausedUntil = time }

    mutating func start(now: Microseconds, checkpointEvery interval: Microseconds) {
        self = LeaseClock()
        isRunning = true
        checkpointMicroseconds = interval
        checkpointPause = interval
        startedAt = now
        nextCheckpoint = now + interval
    }

    mutating func stop() { self = LeaseClock() }

    mutating func set(
        _ lease: Int64, grantedSeconds: Int64, deadline: Microseconds, hasCheckpoint: Bool
    ) {
        guard isRunning else { return }
        let item = Item(
            grantedSeconds: grantedSeconds, deadline: deadline, queuedAt: deadline,
            hasCheckpoint: hasCheckpoint)
        noteEnd(of: items[lease])
        items[lease] = item
        queue.push(deadline, lease)
    }

    /// Schedules an early checkpoint of a lease's remaining TTL, unless it is renewed first.
    mutating func inherit(_ lease: Int64, promisedUntil end: Microseconds) {
        items[lease]?.inheritedEnd = end
        checkpointPause = min(checkpointPause, Self.firstCheckpointMicroseconds)
        nextCheckpoint = min(nextCheckpoint, startedAt + checkpointPause)
    }

    /// One second, because the log records TTLs in whole seconds.
    private static let firstCheckpointMicroseconds: Microseconds = 1_000_000
    /// How often a lease is rechecked while only a pending renewal keeps it alive.
    private static let heldReviewMicroseconds: Microseconds = 100_000

    /// Keeps a lease alive while a renewal is pending. If the renewal times out, the TTL runs from
    /// its deadline.
    mutating func hold(_ lease: Int64, for receivedAt: Microseconds, until deadline: Microseconds) {
        let shard = LeaseShard.of(lease)
        guard let index = items.shards[shard].index(forKey: lease) else { return }
        var item: Item = items.shards[shard].values[index]
        item.hold = (receivedAt, max(item.hold?.until ?? 0, deadline + item.grantedMicroseconds))
        item.inheritedEnd = nil
        items.shards[shard].values[index] = item
    }

    /// Stops delaying the lease's expiry for the denied renewal that was received at this time.
    mutating func release(_ lease: Int64, for receivedAt: Microseconds) {
        items[lease]?.release(for: receivedAt)
    }

    mutating func remove(_ lease: Int64) {
        noteEnd(of: items[lease])
        items[lease] = nil
        guard queue.count > 2 * items.count + Self.sweepSlack else { return }
        Bound.leaseDeadlinesSwept.reached()
        queue.sweep(Self.sweepSlack) { items[$0.value]?.queuedAt != $0.key }
    }

    private mutating func noteEnd(of item: Item?) {
        if item?.isExpiring ?? false { expiringCount -= 1 }
    }

    /// The number of obsolete heap entries tolerated in addition to one per live lease.
    private static let sweepSlack = 16

    /// The result of a renewal.
    enum Renewal: Equatable {
        /// The lease has its full TTL again.
        case renewed(seconds: Int64)
        /// There is no such lease.
        case gone
        /// The lease's expiry is in flight, and its outcome determines the result.
        case isExpiring
        /// The lease's checkpoint must be cleared from the log first.
        case hasCheckpoint
    }

    /// Resets a lease's TTL from now, for a renewal that was received at `start`.
    mutating func renew(_ lease: Int64, from start: Microseconds, now: Microseconds) -> Renewal {
        // Hash the key only once, because hashing is most of a renewal's cost here.
        let shard = LeaseShard.of(lease)
        guard let index = items.shards[shard].index(forKey: lease) else { return .gone }
        var item = items.shards[shard].values[index]
        if item.isExpiring { return .isExpiring }
        // A checkpoint that follows a later renewal covers this one as well.
        if item.renewedFrom.map({ start > $0 }) ?? true {
            if item.hasCheckpoint { return .hasCheckpoint }
            item.renewedFrom = start
        }
        item.deadline = max(item.deadline, now + item.grantedMicroseconds)
        item.inheritedEnd = nil
        item.release(for: start)
        items.shards[shard].values[index] = item
        return .renewed(seconds: item.grantedSeconds)
    }

    func isExpiring(_ lease: Int64) -> Bool { items[lease]?.isExpiring ?? false }

    mutating func setCheckpoint(_ lease: Int64, isPresent: Bool) {
        items[lease]?.hasCheckpoint = isPresent
    }

    /// Returns the remaining TTL in whole seconds, rounded down as in etcd.
    func secondsLeft(_ lease: Int64, now: Microseconds) -> Int64? {
        guard let item = items[lease] else { return nil }
        return item.deadline > now ? Int64((item.deadline - now) / 1_000_000) : 0
    }

    /// Returns a lease's deadline, or nil if the clock does not have the lease.
    func deadline(of lease: Int64) -> Microseconds? { items[lease]?.deadline }

    /// Returns up to `limit` expired leases and marks them as expiring.
    mutating func takeDue(now: Microseconds, limit: Int) -> [Int64] {
        guard now >= pausedUntil, expiringCount == 0 else { return [] }
        var due: [Int64] = []
        while due.count < limit, let first = queue.first, first.key <= now {
            queue.popFirst()
            let lease = first.value
            guard let item = items[lease], item.queuedAt == first.key, !item.isExpiring else {
                continue
            }
            if item.deadline > now {
                enqueue(lease)
            } else if let hold = item.hold, hold.until > now {
                enqueue(lease, notBefore: now + Self.heldReviewMicroseconds)
            } else {
                items[lease]!.isExpiring = true
                due.append(lease)
            }
        }
        expiringCount = due.count
        if due.count == limit { Bound.endedLeases.reached() }
        return due
    }

    /// Requeues a lease that `takeDue` returned but whose expiry was not proposed.
    mutating func requeue(_ lease: Int64) {
        guard let item = items[lease] else { return }
        noteEnd(of: item)
        items[lease]!.isExpiring = false
        enqueue(lease)
    }

    private mutating func enqueue(_ lease: Int64, notBefore earliest: Microseconds = 0) {
        let deadline = max(items[lease]!.deadline, earliest)
        items[lease]!.queuedAt = deadline
        queue.push(deadline, lease)
    }

    /// Returns leases and their remaining TTLs for a checkpoint, taking whole shards until there
    /// are `limit` leases. TTLs are rounded up, so that the next leader never shortens a lease.
    mutating func takeCheckpoint(
        now: Microseconds, limit: Int
    ) -> [(lease: Int64, secondsLeft: Int64)] {
        guard isRunning, now >= nextCheckpoint else { return [] }
        let isEarly: Bool = checkpointPause < checkpointMicroseconds
        var (shard, next) = checkpointRound ?? (0, now + checkpointPause)
        var leases: [Int64] = []
        while shard < LeaseShard.count, leases.count < limit {
            leases += items.shards[shard].keys.sorted()
            shard += 1
        }
        checkpointRound = shard < LeaseShard.count ? (shard, next) : nil
        nextCheckpoint = checkpointRound == nil ? next : now + Replica.backgroundStepMicroseconds
        if checkpointRound == nil {
            checkpointPause = min(2 * checkpointPause, checkpointMicroseconds)
        }
        // Skip short leases, which expire before a regular checkpoint could help.
        let wanted: [Int64] = leases.filter { lease in
            guard let item = items[lease] else { return false }
            if item.inheritedEnd != nil { return true }
            return !isEarly && item.grantedMicroseconds > checkpointMicroseconds
        }
        return checkpoint(of: wanted, now: now)
    }

    /// Returns the remaining TTLs of these leases, for a checkpoint.
    func checkpoint(
        of leases: [Int64], now: Microseconds
    ) -> [(lease: Int64, secondsLeft: Int64)] {
        leases.compactMap { lease in
            guard let item = items[lease], !item.isExpiring, item.deadline > now + 1_000_000 else {
                return nil
            }
            // The next leader adds its own election timeout, so this one's is left out.
            let end: Microseconds = max(item.inheritedEnd ?? item.deadline, now + 1)
            return (lease, Int64((end - now + 999_999) / 1_000_000))
        }
    }
}
