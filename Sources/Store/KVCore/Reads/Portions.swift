/// How much of the map is taken on at once. No answer depends on it, so members may differ.
public struct Portions: Equatable, Sendable {
    /// Leases that end in one entry.
    public var endedLeases = LeaseExpiry.leaseLimit
    /// Keys that go with them, unless a single lease has more.
    public var endedKeys = 2_000
    /// Leases whose remaining time one entry records.
    public var recordedLeases = LeaseCheckpoint.leaseLimit
    /// Keys in the ranges and leases of an entry that is applied on the event loop.
    public var inlineKeys = 4_096
    /// Versions that are let go of at once after a compaction.
    public var trimmedVersions = 2_000
    /// Payload from which on a block of a snapshot is closed.
    public var snapshotBlockBytes = 64 << 10
    /// What watches are given.
    public var watches = WatchPortions()

    /// The defaults.
    public init() {}
}

/// How much watches are given at once.
public struct WatchPortions: Equatable, Sendable {
    /// Changes of the history that one `catchUp` looks at, at most.
    public var changes = 16_384
    /// Changes and watchers that one step of a publication, a review or a progress round visits.
    public var visits: Int = 16_384
    /// Watchers of closed streams that one `sweep` frees, at most.
    public var sweptWatchers: Int = 2_048
    /// Bytes of events one watcher gets in a row while it catches up, unless one revision has more.
    public var rowBytes = 128 << 10
    /// Bytes of published events that one stream gets between two calls of `deliveriesTaken`, over
    /// all its watches: a stream whose client doesn't read can't be paused before it has them.
    public var streamBytes = 1 << 20
    /// The same for all streams together. What is beyond it catches up, a little at a time.
    public var fanOutBytes = 64 << 20
    /// The same as a number of events. It is checked between revisions.
    public var fanOutEvents: Int = 1 << 18
    /// Messages that are encoded and sent in one step, and watchers that catch up in one.
    public var sentMessages: Int = 4_096
    /// Bytes of messages that are encoded and sent in one step.
    public var sentBytes: Int = 4 << 20
    /// Bytes of events above which a watch that allows it gets a revision in fragments.
    public var fragmentBytes = 2 << 20
    /// Missed changes from which on those that match are looked for by their keys: below, a look at
    /// each is cheaper.
    public var changesForKeys = 1_024
    /// Keys and versions looked at to find what matches a narrow range.
    public var keys = 4_096

    /// The defaults.
    public init() {}
}
