import EtcdWire
import PrefixMap

/// A store's state besides its keys: the change history, the last wills, and a cache of the
/// reserved keys. It is a class, so that a store which uses none of these carries only one
/// reference.
///
/// Only its store mutates it, and the parts that views share never change.
@usableFromInline final class Memory {
    @exclusivity(unchecked) var kept = KeptHistory()
    @exclusivity(unchecked) var times = TimeMarks() {
        didSet { markedTimes = times.covered }
    }
    @exclusivity(unchecked) var wills = WillTable() {
        didSet {
            willBytes = wills.byteCount
            look()
        }
    }
    /// The last unrecorded deletion for each key prefix.
    @exclusivity(unchecked) var deletions = FolderDeletions()
    /// Whether the entry being applied has deleted a key.
    @exclusivity(unchecked) var hasNewDeletions = false
    /// The key prefixes whose automatic changes are retained, with the number of versions per key.
    @exclusivity(unchecked) var keptPrefixes = PrefixMap<Int>() {
        didSet { look() }
    }
    /// The revision at which the validation rule of each key prefix last changed.
    @exclusivity(unchecked) var rules = PrefixMap<Int64>() {
        didSet { hasRules = !rules.isEmpty }
    }
    /// The revision of the last deletion of a validation rule, after which another rule may apply
    /// to its keys.
    @exclusivity(unchecked) var ruleDeletion: Int64 = 0
    /// Whether a reserved key has changed since `keptPrefixes` and `rules` were read.
    @exclusivity(unchecked) var isOutdated = false {
        didSet { look() }
    }

    /// A copy for `Store.fork`. It must name every property that is not derived from others.
    func fork() -> Memory {
        let fork = Memory()
        (fork.kept, fork.times, fork.wills) = (kept.fork(), times, wills)
        (fork.deletions, fork.hasNewDeletions) = (deletions, hasNewDeletions)
        (fork.keptPrefixes, fork.rules, fork.ruleDeletion) = (keptPrefixes, rules, ruleDeletion)
        (fork.isOutdated, fork.readCount) = (isOutdated, readCount)
        return fork
    }

    private func look() {
        wantsAllChanges = isOutdated || !keptPrefixes.isEmpty || !wills.changedKeys.isEmpty
    }

    // Every put reads these, so they are cached as scalars. A store that uses none of these
    // features pays only for reading them.
    /// Whether automatic changes must be examined too, not only manual ones.
    @exclusivity(unchecked) private(set) var wantsAllChanges = false
    /// Whether any validation rule exists.
    @exclusivity(unchecked) @usableFromInline final var hasRules = false
    /// The timestamps for which a change needs no new time mark.
    @exclusivity(unchecked) private(set) var markedTimes = TimeMarks.Covered()
    /// The quota used by last wills.
    @exclusivity(unchecked) private(set) var willBytes: UInt64 = 0

    /// Invalidates the cache if the changed key is a validation rule or a retention setting.
    @inline(never) func noteReservedKey(_ version: VersionStorage) {
        version.withKey { key in
            if key.starts(with: ReservedKeys.rules) || key.starts(with: ReservedKeys.history) {
                isOutdated = true
            }
        }
    }

    /// The number of times that the reserved keys have been read.
    @exclusivity(unchecked) var readCount = 0
}

/// The immutable parts of `Memory` that a `StoreView` shares.
struct MemoryView: Sendable {
    let kept: KeptHistoryView
    let wills: WillTable
    let times: TimeMarks
    let deletions: FolderDeletions
    let ruleDeletion: Int64
}

extension VersionStorage {
    /// Whether the key is under `ReservedKeys.start`.
    @inline(__always) var isReserved: Bool {
        withUnsafeMutablePointers { header, elements in
            // Compare with `ReservedKeys.start` as one word. The load is in bounds, because the key
            // is longer.
            header.pointee.keyLength > 8
                && UnsafeRawPointer(elements).loadUnaligned(as: UInt64.self)
                    == UInt64(bigEndian: 0x6d61_7274_6c65_742f)
        }
    }
}
