/// Limits on the work that the store does in one step. No response depends on them, so members may
/// use different values.
public struct WorkLimits: Equatable, Sendable {
    /// The maximum number of leases in one expiry entry.
    public var expiredLeases = LeaseExpiry.leaseLimit
    /// The maximum number of keys that one expiry entry deletes, unless a single lease has more.
    public var expiredKeys = 2_000
    /// The maximum number of leases in one checkpoint entry.
    public var checkpointedLeases = LeaseCheckpoint.leaseLimit
    /// The maximum number of keys in the ranges and leases of an entry that is applied on the event
    /// loop.
    public var inlineKeys = 4_096
    /// The number of versions trimmed in one step after a compaction.
    public var trimmedVersions = 2_000
    /// The payload size at which a snapshot block is closed.
    public var snapshotBlockBytes = 64 << 10
    /// The limits for watches.
    public var watches = WatchWorkLimits()

    /// Creates the default limits.
    public init() {}
}

/// Limits on the work that watches do in one step.
public struct WatchWorkLimits: Equatable, Sendable {
    /// The maximum number of past changes that one `catchUp` examines.
    public var changes = 16_384
    /// Changes and watchers that one step of a publication, a review or a progress round visits.
    public var visits: Int = 16_384
    /// Watchers of closed streams that one `sweep` frees, at most.
    public var sweptWatchers: Int = 2_048
    /// The maximum bytes of events that one watcher receives in a row while it catches up, unless
    /// one revision has more.
    public var rowBytes = 128 << 10
    /// The maximum bytes of published events for one stream, across its watches, between two calls
    /// of `deliveriesTaken`. A stream whose client does not read can be paused only after it has
    /// received them.
    public var streamBytes = 1 << 20
    /// The maximum bytes of published events for all streams together. Watchers beyond it fall
    /// behind and catch up in steps.
    public var fanOutBytes = 64 << 20
    /// The maximum number of published events for all streams together, checked between revisions.
    public var fanOutEvents: Int = 1 << 18
    /// Messages that are encoded and sent in one step, and watchers that catch up in one.
    public var sentMessages: Int = 4_096
    /// Bytes of messages that are encoded and sent in one step.
    public var sentBytes: Int = 4 << 20
    /// The size of a revision's events above which they are fragmented, if the watch allows it.
    public var fragmentBytes = 2 << 20
    /// The number of missed changes from which catch-up looks up the watched keys. For fewer,
    /// scanning the changes is cheaper.
    public var changesForKeys = 1_024
    /// The maximum number of keys and versions examined to find the changes of a narrow range.
    public var keys = 512

    /// Creates the default limits.
    public init() {}
}
