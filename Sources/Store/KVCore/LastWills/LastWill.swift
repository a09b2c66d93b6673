import EtcdWire
import MartletByteCoding

/// One key's change in a confirmed commit. It is reverted if its lease expires or is revoked before
/// confirmation.
struct UnconfirmedChange: Equatable, Sendable {
    /// The key that changed.
    let key: [UInt8]
    /// The revision of the change, or 0 once a later write has changed the key. The change is then
    /// not reverted.
    var revision: Int64
    /// The previous value, or nil if the key did not exist.
    let value: [UInt8]?
    /// The lease that the key was previously attached to.
    let lease: Int64

    var logicalBytes: UInt64 {
        UInt64(key.count + (value?.count ?? 0)) + StoreLimits.versionOverheadBytes
    }
}

/// The actions that run when a lease expires or is revoked, unless they are cancelled first:
/// unconfirmed changes are reverted, and then a transaction runs.
struct LastWill: Equatable, Sendable {
    var changes: [UnconfirmedChange] = []
    /// An encoded `TxnRequest`, or nil for none.
    var transaction: [UInt8]?
    /// The author, time and reason of the request that set the will.
    var note = ChangeNote()

    /// The quota charged for the will, which reserves space for its writes.
    var logicalBytes: UInt64 {
        changes.reduce(UInt64(transaction?.count ?? 0)) { $0 + $1.logicalBytes }
    }
}

/// The outcome of a last will that has run or was cancelled.
struct EndedWill: Equatable, Sendable {
    /// How the will ended. The raw values are used in the API and in snapshots.
    enum Outcome: UInt8 {
        case carriedOut = 0
        case cancelled = 1
        case failed = 2
    }

    /// The number of outcomes that a store retains.
    static let limit = 100
    /// The maximum count and total size of `skippedKeys`.
    private static let maximumKeys = 20
    private static let maximumKeyBytes = 4 << 10
    /// The maximum length of `failure` in characters, because it may contain keys.
    static let maximumTextLength = 1_000

    var lease: Int64
    var note: ChangeNote
    var outcome: Outcome
    /// The time at which the will ended, in milliseconds since 1970.
    var time: UInt64
    /// The store's revision after the will ended.
    var revision: Int64
    /// The number of keys that were reverted.
    var restoredCount: UInt32 = 0
    /// A sample of the keys that were not reverted because a later write had changed them.
    var skippedKeys: [[UInt8]] = []
    var skippedCount: UInt32 = 0
    /// The error message if the transaction failed.
    var failure = ""

    /// Lists a key that was not reverted, unless the list has reached its limits.
    mutating func addSkippedKey(_ key: [UInt8]) {
        let bytes = skippedKeys.reduce(key.count) { $0 + $1.count }
        guard skippedKeys.count < Self.maximumKeys, bytes <= Self.maximumKeyBytes else { return }
        skippedKeys.append(key)
    }
}

/// The pending last wills by lease, and the outcomes of recent ones.
struct LastWillTable: Sendable {
    /// The pending wills, sharded by `LeaseShard`.
    private(set) var shards: [[Int64: LastWill]] = Array(repeating: [:], count: LeaseShard.count)
    /// For each key with an unconfirmed change, its lease and its index in that will's changes.
    private var changeIndex: [[UInt8]: (lease: Int64, index: Int)] = [:]
    /// The recent outcomes, newest last.
    private(set) var ended: [EndedWill] = []
    private(set) var byteCount: UInt64 = 0

    subscript(lease: Int64) -> LastWill? {
        get { shards[LeaseShard.of(lease)][lease] }
        set {
            let old = self[lease]
            for change in old?.changes ?? [] { changeIndex[change.key] = nil }
            for (index, change) in (newValue?.changes ?? []).enumerated() {
                changeIndex[change.key] = (lease, index)
            }
            byteCount = byteCount - (old?.logicalBytes ?? 0) + (newValue?.logicalBytes ?? 0)
            shards[LeaseShard.of(lease)][lease] = newValue
        }
    }

    /// Returns the lease of a key's unconfirmed change, or nil if it has none.
    func lease(ofChanged key: [UInt8]) -> Int64? { changeIndex[key]?.lease }

    /// The keys with an unconfirmed change, in no particular order.
    var changedKeys: some Collection<[UInt8]> { changeIndex.keys }

    /// Records a write to a key. Any write other than the unconfirmed change itself prevents that
    /// change from being reverted.
    mutating func noteChange(of key: [UInt8], at revision: Int64) {
        guard let (lease, index) = changeIndex[key],
            self[lease]!.changes[index].revision != revision
        else { return }
        shards[LeaseShard.of(lease)][lease]!.changes[index].revision = 0
    }

    /// Creates a table with these outcomes and no pending wills.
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
