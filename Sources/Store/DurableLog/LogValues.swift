/// The position at which a log starts, with the opaque cluster configuration in effect there.
public struct LogBase: Equatable, Sendable {
    /// Index of the last entry that the base replaces.
    public var index: UInt64
    /// Term of that entry.
    public var term: UInt64
    /// The hash chain up to and including that entry.
    public var chain: UInt64
    /// The cluster's configuration at that point, encoded by the owner.
    public var configuration: [UInt8]

    /// Creates a base.
    public init(index: UInt64, term: UInt64, chain: UInt64, configuration: [UInt8]) {
        self.index = index
        self.term = term
        self.chain = chain
        self.configuration = configuration
    }
}

/// A log entry as it is written to or read from the disk.
public struct LogEntry: Equatable, Sendable {
    /// The entry's position in the log.
    public var index: UInt64
    /// The term in which the entry was proposed.
    public var term: UInt64
    /// The entry's opaque payload.
    public var bytes: [UInt8]

    /// Creates an entry.
    public init(index: UInt64, term: UInt64, bytes: [UInt8]) {
        self.index = index
        self.term = term
        self.bytes = bytes
    }

    /// Returns the size of the log record for an entry with a payload of `byteCount` bytes.
    public static func recordByteCount(_ byteCount: Int) -> Int { 21 + byteCount }
}

/// The term and vote that a member has recorded in its log.
public struct RecordedVote: Equatable, Sendable {
    /// The latest term seen.
    public var term: UInt64
    /// The member that received the vote in this term, or 0 for none.
    public var vote: UInt64

    /// Creates a record.
    public init(term: UInt64, vote: UInt64) {
        self.term = term
        self.vote = vote
    }
}
