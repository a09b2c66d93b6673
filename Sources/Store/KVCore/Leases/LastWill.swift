import ByteCoding
import EtcdWire

/// A change that is taken back when its lease ends.
struct ProvisionalChange: Equatable, Sendable {
    /// The key.
    let key: [UInt8]
    /// The change's revision; 0 once somebody else has changed the key: then it is left alone.
    var revision: Int64
    /// The value that it replaced; nil if there was no such key.
    let value: [UInt8]?
    /// The lease that the key was attached to.
    let lease: Int64

    var logicalBytes: UInt64 {
        UInt64(key.count + (value?.count ?? 0)) + StoreLimits.versionOverheadBytes
    }
}

/// What is done when a lease ends, unless that is cancelled before: changes are taken back, and then a
/// transaction runs.
struct LastWill: Equatable, Sendable {
    var changes: [ProvisionalChange] = []
    /// A `TxnRequest`; nil for none.
    var transaction: [UInt8]?
    /// Who asked for it.
    var note = ChangeNote()

    /// What it takes, as the quota counts: room for what it will write.
    var logicalBytes: UInt64 {
        changes.reduce(UInt64(transaction?.count ?? 0)) { $0 + $1.logicalBytes }
    }
}

/// What became of a last will.
struct EndedWill: Equatable, Sendable {
    /// The numbers that the API and snapshots have for them.
    enum Outcome: UInt8 {
        case carriedOut = 0
        case cancelled = 1
        case failed = 2
    }

    /// So many are remembered.
    static let limit = 100
    /// Keys that are named, of those that others had changed, and what they may take.
    private static let maximumKeys = 20
    private static let maximumKeyBytes = 4 << 10
    /// Characters of a failure, which may name keys.
    static let maximumTextLength = 1_000

    var lease: Int64
    var note: ChangeNote
    var outcome: Outcome
    /// When, in milliseconds since 1970.
    var time: UInt64
    /// The store's revision then.
    var revision: Int64
    /// Keys that have their old value again.
    var restoredCount: UInt32 = 0
    /// Some of the keys that others had changed, which were left alone.
    var leftKeys: [[UInt8]] = []
    var leftCount: UInt32 = 0
    /// Why the transaction couldn't run.
    var failure = ""

    /// Names a key that was left alone, if there is room.
    mutating func nameLeft(_ key: [UInt8]) {
        let bytes = leftKeys.reduce(key.count) { $0 + $1.count }
        guard leftKeys.count < Self.maximumKeys, bytes <= Self.maximumKeyBytes else { return }
        leftKeys.append(key)
    }
}

/// All last wills.
struct WillTable: Sendable {
    /// By `LeaseShard`.
    private(set) var shards: [[Int64: LastWill]] = Array(repeating: [:], count: LeaseShard.count)
    /// The lease with which the change of a key ends, and which of its changes that is.
    private var places: [[UInt8]: (lease: Int64, index: Int)] = [:]
    /// The newest come last.
    private(set) var ended: [EndedWill] = []
    private(set) var byteCount: UInt64 = 0

    subscript(lease: Int64) -> LastWill? {
        get { shards[LeaseShard.of(lease)][lease] }
        set {
            let old = self[lease]
            for change in old?.changes ?? [] { places[change.key] = nil }
            for (index, change) in (newValue?.changes ?? []).enumerated() {
                places[change.key] = (lease, index)
            }
            byteCount = byteCount - (old?.logicalBytes ?? 0) + (newValue?.logicalBytes ?? 0)
            shards[LeaseShard.of(lease)][lease] = newValue
        }
    }

    /// The lease with which a key's change ends; nil if it is there to stay.
    func lease(ofChanged key: [UInt8]) -> Int64? { places[key]?.lease }

    /// Changed keys that will be put back, in no order.
    var changedKeys: some Collection<[UInt8]> { places.keys }

    /// Notes that a key was changed: if that wasn't the change that waits there, this is left alone.
    mutating func noteChange(of key: [UInt8], at revision: Int64) {
        guard let (lease, index) = places[key],
            self[lease]!.changes[index].revision != revision
        else { return }
        shards[LeaseShard.of(lease)][lease]!.changes[index].revision = 0
    }

    /// One with these ended ones alone.
    init(ended: [EndedWill] = []) { self.ended = ended }

    mutating func note(_ will: EndedWill) {
        ended.append(will)
        if ended.count > EndedWill.limit { ended.removeFirst() }
    }

    var sorted: [(lease: Int64, will: LastWill)] { Self.sorted(shards) }

    static func sorted(_ shards: [[Int64: LastWill]]) -> [(lease: Int64, will: LastWill)] {
        shards.joined().map { ($0.key, $0.value) }.sorted { $0.lease < $1.lease }
    }
}
