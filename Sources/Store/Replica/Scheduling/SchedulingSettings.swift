import MartletRaftCore

/// How a member shares its time among clients. A unit of work is about one visited key, or 64
/// copied bytes. No result depends on these settings.
public struct SchedulingSettings: Sendable {
    /// The work of one turn of the event loop.
    public var turnWork: Int = 65_536
    /// The pause between turns while work is left.
    public var turnPauseMicroseconds: Microseconds = 1
    /// A request with more work than this is bulk work.
    public var smallRequestWork: Int = 256
    /// The total work of a member's unapplied writes at which further writes wait. Small and bulk
    /// writes each have such a window.
    public var writeWindowWork: Int = 131_072
    /// The size of the unapplied entries at which a leader stops proposing client writes.
    public var maxUnappliedBytes: Int = 64 << 20
    /// The maximum total size of the watch requests that wait for a permission check.
    public var maxHeldWatchBytes: Int = 1 << 20
    /// The memory that clients divide among themselves while the budget is full.
    public var keptMemoryBytes: Int = 0
    /// The smallest share of that memory.
    public var minShareBytes: Int = 0

    /// Creates the default settings.
    public init() {}
}
