/// The keys that a process wants, what it has read of them, and the next request that brings the
/// two together. Performs no I/O.
///
/// Only the responses to its own requests update what it knows of a key. A watch event merely
/// causes a read, so a late or repeated event does no harm. The caller runs one step at a time, and
/// calls `compareAll` after any error but a rejection.
struct DeclaredKeys {
    typealias Key = [UInt8]

    enum Step {
        case read([Key])
        case write(Write)
    }

    struct Write {
        let key: Key
        /// Nil for a key that is no longer wanted.
        let declaration: KeyDeclaration?
        let lease: Int64
        /// The keys are as they were read, so that a delayed write cannot undo a later one.
        let conditions: [KVTransaction.Condition]
        /// The argument for the declaration's claim; nil if the key is already this process's.
        let rivals: [Etcd.KeyValue]?

        var transaction: KVTransaction {
            let own: KVTransaction.Operation =
                declaration?.value.map { .put(key, $0, lease: lease) } ?? .delete(.key(key))
            let replaced: [KVTransaction.Operation] =
                declaration?.replacedKey.map { [.delete(.key($0))] } ?? []
            return KVTransaction(if: conditions, then: [own] + replaced)
        }
    }

    /// What has happened to a key since this process last wrote it.
    private enum Standing {
        case ordinary
        /// Left by the previous run, and not declared since.
        case inherited
        /// Another client has changed it, and it is not repaired yet.
        case disturbed
        /// Left to a newer copy.
        case yielded
    }

    /// How this process knows what the store has.
    private enum Evidence {
        case reads
        /// The process cannot read the key, and knows only what it has written.
        case ownWritesOnly
    }

    private struct Slot {
        var wanted: KeyDeclaration?
        /// The declared key whose write deletes this one.
        var replacedBy: Key?
        var stored: Etcd.KeyValue?
        /// A revision at which the store had `stored`.
        var knownAt: Int64 = 0
        /// The revision of this process's last write. An older value has come back from a backup.
        var writtenAt: Int64 = 0
        var evidence: Evidence = .reads
        var standing: Standing = .ordinary
    }

    private static let maxReadsPerStep: Int = 64
    private static let maxLeases: Int = 1_000
    private static let retryInterval: Duration = .seconds(5)
    private static let auxiliaryRetryInterval: Duration = .seconds(60)
    /// Paces the repairs while another client keeps undoing them.
    private static let repairBackoff = Backoff(first: .milliseconds(100), last: .seconds(4))
    private static let calmInterval: Duration = .seconds(10)

    private let isManaged: @Sendable (Key) -> Bool
    /// The lease for writes; 0 while there is none.
    private(set) var lease: Int64 = 0
    /// The leases that this process has used. Ended ones stay, because a restore can bring them
    /// back.
    private var leases: [Int64] = []
    private var slots: [Key: Slot] = [:]
    private var unread: Set<Key> = []
    private var queue: ArraySlice<Key> = []
    /// The keys in `queue`.
    private var queued: Set<Key> = []
    /// The revision of the newest watch event of each key.
    private var suspects: [Key: Int64] = [:]
    private var repair: (after: ContinuousClock.Instant, backoff: Backoff)?
    private var retries: [Key: ContinuousClock.Instant] = [:]
    private(set) var rejections: [Key: KVClientError] = [:]
    /// Whether every key is as declared, rejected or left to another client.
    private(set) var isSettled: Bool = true
    var events: [KeyReconciler.Event] = []

    init(isManaged: @escaping @Sendable (Key) -> Bool) { self.isManaged = isManaged }

    /// Whether the store was last seen to have the key as declared.
    func agrees(on key: Key) -> Bool {
        guard let slot = slots[key], let wanted = slot.wanted,
            wanted.replacedKey.flatMap({ slots[$0]?.stored }) == nil
        else { return false }
        guard let value = wanted.value, let stored = slot.stored else {
            return wanted.value == nil && slot.stored == nil
        }
        return (wanted.isLeased ? lease != 0 && stored.lease == lease : stored.lease == 0)
            && stored.value.elementsEqual(value)
    }

    var storedKeys: [Key] { slots.compactMap { $1.stored == nil ? nil : $0 } }

    // MARK: - Declarations

    mutating func declare(_ key: Key, _ wanted: KeyDeclaration?) {
        guard wanted != nil || slots[key] != nil else { return }
        let earlier: Key? = slots[key]?.wanted?.replacedKey
        if let earlier { slots[earlier]?.replacedBy = nil }
        track(key)
        slots[key]?.wanted = wanted
        if wanted != nil, slots[key]?.evidence == .ownWritesOnly { unread.insert(key) }
        if let replaced = wanted?.replacedKey {
            track(replaced)
            slots[replaced]?.replacedBy = key
        }
        if retries.removeValue(forKey: key) != nil, wanted != nil { reread(key) }
        if wanted == nil { rejections[key] = nil }
        enqueue(key)
        if let earlier { enqueue(earlier) }
        isSettled = false
    }

    /// Ends all declarations. A later one starts afresh, and so replaces another client's value.
    mutating func withdrawAll() {
        // The keys are read once more, because a restore may have left them on an earlier lease.
        slots = slots.mapValues { Slot(evidence: $0.evidence) }
        queue = []
        queued = []
        rejections = [:]
        compareAll()
    }

    /// Protects the keys that the previous run has left from deletion, and returns them.
    mutating func inherit() -> [Etcd.KeyValue] {
        for (key, slot) in slots where slot.wanted == nil && slot.replacedBy == nil {
            slots[key]?.standing = .inherited
        }
        return slots.values.compactMap(\.stored).filter { $0.lease == lease }
    }

    mutating func dropInherited() {
        for (key, slot) in slots where slot.standing == .inherited { declare(key, nil) }
    }

    private mutating func track(_ key: Key) {
        if slots[key] == nil {
            slots[key] = Slot()
            unread.insert(key)
        }
        if slots[key]?.standing == .inherited { slots[key]?.standing = .ordinary }
    }

    // MARK: - Invalidation

    mutating func use(lease id: Int64) {
        lease = id
        if id != 0 { leases = leases.suffix(Self.maxLeases - 1) + [id] }
        for (key, slot) in slots where slot.standing == .disturbed {
            slots[key]?.standing = .ordinary
        }
        compareAll()
    }

    /// Leaves a lease and its keys to another process.
    mutating func disown(lease id: Int64) {
        leases.removeAll { $0 == id }
        for key in Array(slots.keys) { slots[key]?.writtenAt = 0 }
    }

    mutating func compareAll() {
        unread = Set(slots.keys)
        retries = [:]
        suspects = [:]
        isSettled = false
    }

    /// Notes a key in the store, which may be one that this process no longer wants.
    mutating func discover(_ key: some Collection<UInt8>, onLease id: Int64) {
        guard id != 0, leases.contains(id) else { return }
        let key: Key = Array(key)
        if slots[key] == nil, isManaged(key) { track(key) }
    }

    /// Notes a watch event, and returns whether it concerns this process.
    mutating func suspect(_ pair: Etcd.KeyValue) -> Bool {
        let key: Key = Array(pair.key)
        discover(key, onLease: pair.lease)
        guard slots[key] != nil else { return false }
        suspects[key] = pair.modRevision
        return true
    }

    /// Plans a key again from fresh reads.
    mutating func reread(_ key: Key) {
        guard let slot = slots[key] else { return }
        unread.insert(key)
        if let replaced = slot.wanted?.replacedKey { unread.insert(replaced) }
    }

    // MARK: - Planning

    var hasUnreadKeys: Bool { !unread.isEmpty }

    /// When `next` has a step again without any new input.
    var wakeAt: ContinuousClock.Instant? {
        [retries.values.min(), suspects.isEmpty ? nil : repair?.after].compactMap(\.self).min()
    }

    mutating func next(at now: ContinuousClock.Instant) -> Step? {
        if repair.map({ $0.after <= now }) ?? true {
            for (key, revision) in suspects {
                if let knownAt = slots[key]?.knownAt, revision > knownAt { unread.insert(key) }
            }
            suspects = [:]
        }
        if unread.isEmpty {
            while let key = queue.popFirst() {
                queued.remove(key)
                if let write = plan(key) { return .write(write) }
            }
            precondition(queued.isEmpty, "a key counts as queued, but would never be planned")
            queue = []
            isSettled = true
            // One at a time, so that retries hold up no other write.
            guard let key = retries.first(where: { $0.value <= now })?.key else { return nil }
            retries[key] = nil
            reread(key)
        }
        let keys: [Key] = unread.prefix(Self.maxReadsPerStep).sorted {
            $0.lexicographicallyPrecedes($1)
        }
        unread.subtract(keys)
        return .read(keys)
    }

    private mutating func enqueue(_ key: Key) {
        guard let slot = slots[key], queued.insert(key).inserted else { return }
        queue.insert(key, at: slot.wanted?.isAuxiliary == true ? queue.startIndex : queue.endIndex)
    }

    private mutating func plan(_ key: Key) -> Write? {
        guard let slot = slots[key] else { preconditionFailure("a queued key has no slot") }
        precondition(unread.isEmpty, "a write must not be planned from outdated reads")
        precondition(
            slot.standing != .inherited || slot.wanted == nil, "a declared key counts as inherited")
        let describesOthers: Bool = slot.wanted.map { $0.isAuxiliary && $0.isLeased } ?? false
        guard retries[key] == nil else {
            guard describesOthers, slot.evidence == .reads, let stored = slot.stored,
                leases.contains(stored.lease)
            else { return nil }
            return Write(
                key: key, declaration: nil, lease: 0, conditions: [.unchanged(stored)], rivals: nil)
        }
        guard let wanted = slot.wanted else { return planDeletion(key, slot) }
        guard !agrees(on: key) else {
            slots[key]?.writtenAt = slot.stored?.modRevision ?? slot.writtenAt
            rejections[key] = nil
            return nil
        }
        guard lease != 0 else { return nil }
        let keys: [Key] = [key, wanted.replacedKey].compactMap(\.self)
        let found: [Etcd.KeyValue] = keys.compactMap { slots[$0]?.stored }
        let writtenAt: Int64 = keys.compactMap { slots[$0]?.writtenAt }.max() ?? 0
        let rivals: [Etcd.KeyValue] = found.filter {
            !leases.contains($0.lease) && $0.modRevision > writtenAt
                && !(describesOthers && $0.lease == 0)
        }
        let isSpared: Bool = wanted.sparesPermanentKey && rivals.contains { $0.lease == 0 }
        if wanted.claim == nil, writtenAt > 0 || isSpared, !rivals.isEmpty {
            if slot.standing != .yielded { events.append(.yielded(key)) }
            slots[key]?.standing = .yielded
            rejections[key] = nil
            return nil
        }
        return Write(
            key: key, declaration: wanted, lease: wanted.isLeased ? lease : 0,
            conditions: slot.evidence == .ownWritesOnly
                ? []
                : keys.map { .modRevision(of: $0, .equal, slots[$0]?.stored?.modRevision ?? 0) },
            rivals: found.isEmpty || !rivals.isEmpty ? rivals : nil)
    }

    private mutating func planDeletion(_ key: Key, _ slot: Slot) -> Write? {
        guard let stored = slot.stored, leases.contains(stored.lease) else {
            if slot.replacedBy == nil { slots[key] = nil }
            rejections[key] = nil
            return nil
        }
        guard slot.standing != .inherited, slot.replacedBy.map({ retries[$0] != nil }) ?? true
        else {
            return nil
        }
        return Write(
            key: key, declaration: nil, lease: 0, conditions: [.unchanged(stored)], rivals: nil)
    }

    // MARK: - Responses

    mutating func didRead(
        _ key: Key, _ pair: Etcd.KeyValue?, revision: Int64, at now: ContinuousClock.Instant
    ) {
        let hadAgreed: Bool = agrees(on: key)
        record(pair, of: key, revision: revision)
        slots[key]?.evidence = .reads
        if hadAgreed, !agrees(on: key) {
            slots[key]?.standing = .disturbed
            paceRepairs(at: now)
        }
        enqueue(key)
        if let holder = slots[key]?.replacedBy { enqueue(holder) }
    }

    private mutating func paceRepairs(at now: ContinuousClock.Instant) {
        var backoff: Backoff = Self.repairBackoff
        if let repair {
            guard repair.after <= now else { return }
            if now - repair.after < Self.calmInterval { backoff = repair.backoff }
        }
        let pause: Duration = backoff.next()
        repair = (now + pause, backoff)
    }

    /// Without read permission, a key is written unconditionally whenever it is in doubt, unless a
    /// claim or a deletion depends on its value.
    mutating func couldNotRead(
        _ key: Key, _ denial: KVClientError?, at now: ContinuousClock.Instant
    ) {
        guard let slot = slots[key] else { return }
        let wasRead: Bool = slot.stored != nil && slot.evidence == .reads
        if let denial, slot.wanted.map({ $0.claim != nil }) ?? wasRead {
            return reject(key, denial, at: now)
        }
        slots[key]?.stored = nil
        slots[key]?.evidence = .ownWritesOnly
        enqueue(key)
    }

    mutating func didCommit(_ write: Write, revision: Int64) {
        let pair: Etcd.KeyValue? = write.declaration?.value.map { value in
            var pair = Etcd.KeyValue()
            pair.key = write.key.kvBytes
            pair.value = value.kvBytes
            pair.lease = write.lease
            pair.modRevision = revision
            return pair
        }
        record(pair, of: write.key, revision: revision)
        if let replaced = write.declaration?.replacedKey {
            record(nil, of: replaced, revision: revision)
        }
        guard var slot = slots[write.key], retries[write.key] == nil else { return }
        let wasRejected: Bool = rejections.removeValue(forKey: write.key) != nil
        precondition(slot.standing != .inherited, "an inherited key was written")
        if pair != nil, slot.standing != .ordinary || wasRejected {
            events.append(.repaired(write.key))
        }
        if pair != nil { slot.writtenAt = revision }
        slot.standing = .ordinary
        slots[write.key] = slot
        enqueue(write.key)
    }

    mutating func wasRejected(
        _ write: Write, _ error: KVClientError, at now: ContinuousClock.Instant
    ) {
        // A newer declaration gets its own attempt at once.
        guard slots[write.key] != nil, !queued.contains(write.key) else { return }
        reject(write.key, error, at: now)
        if let declaration = write.declaration { enqueue(declaration.replacedKey ?? write.key) }
    }

    private mutating func reject(
        _ key: Key, _ error: KVClientError, at now: ContinuousClock.Instant
    ) {
        let isUsual: Bool =
            error.kind == .refused(.permissionDenied) && slots[key]?.wanted?.isAuxiliary == true
            && slots[key]?.writtenAt == 0
        retries[key] = now + (isUsual ? Self.auxiliaryRetryInterval : Self.retryInterval)
        if rejections.updateValue(error, forKey: key)?.cause != error.cause {
            events.append(.rejected(key, error))
        }
    }

    private mutating func record(_ pair: Etcd.KeyValue?, of key: Key, revision: Int64) {
        slots[key]?.stored = pair
        slots[key]?.knownAt = revision
    }
}
