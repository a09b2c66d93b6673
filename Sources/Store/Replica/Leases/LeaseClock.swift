import Bounds
import KVCore
import RaftCore

/// When leases end, by this leader's monotonic clock. Runs on a leader only.
///
/// A new leader can't know how long ago the old one renewed a lease, so it grants each what the
/// log says is left and an election timeout on top: a failover extends a lease by a bounded time.
struct LeaseClock {
    struct Item: Sendable {
        /// The whole time of the lease.
        var grantedSeconds: Int64
        var deadline: Microseconds
        /// Where the heap has it; no later than the deadline.
        var queuedAt: Microseconds
        /// When the latest renewal that counted was received.
        var renewedFrom: Microseconds?
        var isExpiring = false
        /// Remaining time is recorded in the log and must be cleared before a renewal counts.
        var hasCheckpoint: Bool
        /// When the latest renewal that still waits was received, and until when it keeps the lease.
        var hold: (receivedAt: Microseconds, until: Microseconds)?
        /// When the time ends that earlier leaders may have promised. Set only while leaders change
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
    private(set) var items: Items = Items()
    /// Leases whose expiry is proposed and not applied. One entry of them at a time: what clients
    /// want meanwhile takes turns with it, however many leases end at once.
    private var expiringCount = 0
    /// One entry for each lease: a renewal leaves it where it is, and it moves when it comes up.
    private(set) var queue = MinHeap<Int64>()
    /// The shard with which the checkpoint in progress continues, and when the one after it is due.
    private var checkpointRound: (shard: Int, next: Microseconds)?
    private(set) var nextCheckpoint: Microseconds = .max
    /// Leases with a last will, whose time is recorded more often.
    var willCheckpoints: WillCheckpoints = WillCheckpoints()

    /// How often remaining times are recorded.
    private var checkpointMicroseconds: Microseconds = 0
    /// The pause before the next checkpoint. For inherited leases it begins at a second, and doubles.
    private var checkpointPause: Microseconds = 0
    private var startedAt: Microseconds = 0

    /// Nothing is taken as due before this.
    private var pausedUntil: Microseconds = 0

    var nextDeadline: Microseconds {
        guard isRunning else { return .max }
        let nextDue = expiringCount > 0 ? .max : queue.first?.key ?? .max
        return max(pausedUntil, min(nextDue, nextCheckpoint, willCheckpoints.nextDeadline))
    }

    /// Lets due leases wait: their expiry couldn't be proposed.
    mutating func pause(until time: Microseconds) { pausedUntil = time }

    mutating func start(now: Microseconds, checkpointEvery interval: Microseconds) {
        self = LeaseClock()
        isRunning = true
        (checkpointMicroseconds, checkpointPause, startedAt) = (interval, interval, now)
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

    /// Has the remaining time of a lease recorded early, unless it is renewed first.
    mutating func inherit(_ lease: Int64, promisedUntil end: Microseconds) {
        items[lease]?.inheritedEnd = end
        checkpointPause = min(checkpointPause, Self.firstCheckpointMicroseconds)
        nextCheckpoint = min(nextCheckpoint, startedAt + checkpointPause)
    }

    /// The log counts whole seconds.
    private static let firstCheckpointMicroseconds: Microseconds = 1_000_000
    /// How often a lease is looked at that only a waiting renewal keeps.
    private static let heldReviewMicroseconds: Microseconds = 100_000

    /// Keeps a lease until a renewal is decided. If that times out, it counts from its deadline.
    mutating func hold(_ lease: Int64, for receivedAt: Microseconds, until deadline: Microseconds) {
        let shard = LeaseShard.of(lease)
        guard let place = items.shards[shard].index(forKey: lease) else { return }
        var item: Item = items.shards[shard].values[place]
        item.hold = (receivedAt, max(item.hold?.until ?? 0, deadline + item.grantedMicroseconds))
        item.inheritedEnd = nil
        items.shards[shard].values[place] = item
    }

    /// The renewal that was received at this time is denied.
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

    /// Entries of ended leases that the queue may hold on top of as many as there are leases.
    private static let sweepSlack = 16

    /// What became of a renewal.
    enum Renewal: Equatable {
        /// The lease has its whole time again.
        case renewed(seconds: Int64)
        /// There is no such lease.
        case gone
        /// Its expiry is under way, whose outcome decides.
        case isExpiring
        /// The time that the log says is left must be cleared before.
        case hasCheckpoint
    }

    /// Gives a lease its whole time from now on, for a renewal that was received at `start`.
    mutating func renew(_ lease: Int64, from start: Microseconds, now: Microseconds) -> Renewal {
        // The key is hashed once: that is most of what a renewal costs here.
        let shard = LeaseShard.of(lease)
        guard let place = items.shards[shard].index(forKey: lease) else { return .gone }
        var item = items.shards[shard].values[place]
        if item.isExpiring { return .isExpiring }
        // A checkpoint that follows a later renewal covers this one as well.
        if item.renewedFrom.map({ start > $0 }) ?? true {
            if item.hasCheckpoint { return .hasCheckpoint }
            item.renewedFrom = start
        }
        item.deadline = max(item.deadline, now + item.grantedMicroseconds)
        item.inheritedEnd = nil
        item.release(for: start)
        items.shards[shard].values[place] = item
        return .renewed(seconds: item.grantedSeconds)
    }

    func isExpiring(_ lease: Int64) -> Bool { items[lease]?.isExpiring ?? false }

    mutating func noteCheckpoint(_ lease: Int64, isPresent: Bool) {
        items[lease]?.hasCheckpoint = isPresent
    }

    /// Whole seconds that are left, as etcd counts them.
    func secondsLeft(_ lease: Int64, now: Microseconds) -> Int64? {
        guard let item = items[lease] else { return nil }
        return item.deadline > now ? Int64((item.deadline - now) / 1_000_000) : 0
    }

    /// When a lease ends; nil where this clock doesn't know it.
    func deadline(of lease: Int64) -> Microseconds? { items[lease]?.deadline }

    /// Takes up to `limit` leases whose time is up and marks them.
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

    /// Puts back leases that were taken but not proposed.
    mutating func putBack(_ lease: Int64) {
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

    /// Leases and seconds left, for a checkpoint: whole shards, until there are `limit` leases. Parts of
    /// a second count in full: the next leader may not take away what a client was promised.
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
        // A short lease is over before a regular checkpoint could help.
        let wanted: [Int64] = leases.filter { lease in
            guard let item = items[lease] else { return false }
            return item.inheritedEnd != nil
                || !isEarly && item.grantedMicroseconds > checkpointMicroseconds
        }
        return checkpoint(of: wanted, now: now)
    }

    /// The same for some leases.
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
