import MartletByteCoding

/// The replicated state of a lease. It has no deadline, because apply has no clock.
public struct LeaseInfo: Equatable, Sendable {
    /// The lease's id, never 0.
    public var id: Int64
    /// The granted TTL, in seconds.
    public var grantedSeconds: Int64
    /// The remaining TTL at the last checkpoint, in seconds. 0 means no checkpoint, so the full TTL
    /// remains.
    public var remainingSeconds: Int64

    /// Creates a lease, by default without a checkpoint.
    public init(id: Int64, grantedSeconds: Int64, remainingSeconds: Int64 = 0) {
        self.id = id
        self.grantedSeconds = grantedSeconds
        self.remainingSeconds = remainingSeconds
    }
}

/// Tables of leases are split into shards, so that growing one, copying one while another thread
/// holds it, and visiting one are all small steps.
public enum LeaseShard {
    /// The number of shards.
    public static let count: Int = 256

    /// The shard of a lease.
    @inlinable public static func of(_ id: Int64) -> Int {
        // Clients often choose sequential IDs; the multiplication spreads them across the shards.
        Int((UInt64(bitPattern: id) &* 0x9e37_79b9_7f4a_7c15) >> 56)
    }
}

/// The granted leases.
struct LeaseTable: Sendable {
    private var shards = [[Int64: LeaseInfo]](repeating: [:], count: LeaseShard.count)
    /// The number of leases.
    private(set) var count = 0

    /// The lease with this ID. Assigning adds, updates or removes it.
    subscript(id: Int64) -> LeaseInfo? {
        get { shards[LeaseShard.of(id)][id] }
        set {
            let shard = LeaseShard.of(id)
            let old = shards[shard].updateOrRemove(newValue, forKey: id)
            if newValue != nil { count += 1 }
            if old != nil { count -= 1 }
        }
    }

    /// The leases of one shard, by ascending id.
    func sorted(inShard shard: Int) -> [LeaseInfo] { shards[shard].values.sorted { $0.id < $1.id } }

    /// Every lease by ascending id.
    func sorted() -> [LeaseInfo] {
        shards.flatMap(\.values).sorted { $0.id < $1.id }
    }
}

extension Dictionary {
    fileprivate mutating func updateOrRemove(_ value: Value?, forKey key: Key) -> Value? {
        guard let value else { return removeValue(forKey: key) }
        return updateValue(value, forKey: key)
    }
}

/// The body of a `leaseCheckpoint` entry: the remaining TTLs of leases, for the next leader.
///
/// Layout, little-endian: count u32, then count × {lease ID i64, remaining seconds i64}. A
/// remaining TTL of 0 clears the checkpoint, because the lease was renewed to its full TTL.
public struct LeaseCheckpoint: Equatable, Sendable {
    /// The maximum number of leases in one entry.
    public static let leaseLimit = 1_000

    /// The checkpoint of one lease.
    public struct Item: Equatable, Sendable {
        /// The lease ID.
        public var id: Int64
        /// Seconds left, 0 to clear the checkpoint.
        public var remainingSeconds: Int64

        /// An item for this lease.
        public init(id: Int64, remainingSeconds: Int64) {
            self.id = id
            self.remainingSeconds = remainingSeconds
        }
    }

    /// The leases, at most `leaseLimit`.
    public var items: [Item]

    /// A checkpoint of these leases.
    public init(items: [Item]) {
        self.items = items
    }

    /// Returns the encoded entry body.
    public func encode() -> [UInt8] {
        precondition(items.count <= LeaseCheckpoint.leaseLimit)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(4 + items.count * 16)
        bytes.append(littleEndian: UInt32(items.count))
        for item in items {
            bytes.append(littleEndian: item.id)
            bytes.append(littleEndian: item.remainingSeconds)
        }
        return bytes
    }

    /// Decodes an entry body, or returns nil if it is malformed.
    public static func decode(_ body: ArraySlice<UInt8>) -> LeaseCheckpoint? {
        let items = try? body.parsed { reader throws(MalformedBytes) in
            try reader.list(elementBytes: 16) { reader throws(MalformedBytes) in
                Item(id: try reader.integer(), remainingSeconds: try reader.integer())
            }
        }
        guard let items, items.count <= leaseLimit else { return nil }
        return LeaseCheckpoint(items: items)
    }
}

/// The body of a `leaseExpiry` entry: leases that have expired on the clock of the leader of
/// `term`.
///
/// Layout, little-endian: term u64, count u32, then count × lease ID i64. The entry has no effect
/// in another term, because a leader that was deposed during a stall must not revoke leases that
/// its successor has renewed.
public struct LeaseExpiry: Equatable, Sendable {
    /// The maximum number of leases in one entry.
    public static let leaseLimit = 500

    /// The proposing leader's term.
    public var term: UInt64
    /// The leases, at most `leaseLimit`.
    public var ids: [Int64]

    /// The expiry of these leases.
    public init(term: UInt64, ids: [Int64]) {
        self.term = term
        self.ids = ids
    }

    /// Returns the encoded entry body.
    public func encode() -> [UInt8] {
        precondition(ids.count <= LeaseExpiry.leaseLimit)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(12 + ids.count * 8)
        bytes.append(littleEndian: term)
        bytes.append(littleEndian: UInt32(ids.count))
        for id in ids { bytes.append(littleEndian: id) }
        return bytes
    }

    /// Decodes an entry body, or returns nil if it is malformed.
    public static func decode(_ body: ArraySlice<UInt8>) -> LeaseExpiry? {
        let expiry = try? body.parsed { reader throws(MalformedBytes) in
            LeaseExpiry(
                term: try reader.integer(),
                ids: try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
                    try reader.integer()
                })
        }
        guard let expiry, expiry.ids.count <= leaseLimit else { return nil }
        return expiry
    }
}
