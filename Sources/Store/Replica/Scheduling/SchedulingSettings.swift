import RaftCore

/// How a member shares its time among clients. A unit of work is about one visited key, or 64 copied
/// bytes. No result depends on these settings.
public struct SchedulingSettings: Sendable {
    /// The work of one turn of the event loop.
    public var turnWork: Int = 65_536
    /// The pause between turns while work is left.
    public var turnPauseMicroseconds: Microseconds = 1
    /// A request with more work than this is bulk work.
    public var smallRequestWork: Int = 256
    /// The work of a member's unapplied writes from which further ones wait. Small and bulk writes
    /// each have such a window.
    public var writeWindowWork: Int = 131_072
    /// Bytes of unapplied entries from which a leader proposes no write of a client.
    public var maxUnappliedBytes: Int = 64 << 20
    /// Bytes of watch requests that wait for a permission check.
    public var maxHeldWatchBytes: Int = 1 << 20

    /// The defaults.
    public init() {}
}
