import EtcdWire
import PrefixMap

/// A store's state besides its keys: the change history, the last wills, and a cache of the
/// reserved keys. It is a class, so that a store which uses none of these carries only one
/// reference.
///
/// Only its store mutates it, and the parts that views share never change.
@usableFromInline final class ExtensionState {
    @exclusivity(unchecked) var changeHistory = ChangeHistory()
    @exclusivity(unchecked) var times = TimeMarks() {
        didSet { markedTimes = times.covered }
    }
    @exclusivity(unchecked) var wills = LastWillTable() {
        didSet {
            willBytes = wills.byteCount
            updateDerivedFlags()
        }
    }
    /// The last unrecorded deletion for each key prefix.
    @exclusivity(unchecked) var deletions = PrefixDeletions()
    /// Whether the entry being applied has deleted a key.
    @exclusivity(unchecked) var hasNewDeletions = false
    /// The key prefixes whose automatic changes are retained, with the number of versions per key.
    @exclusivity(unchecked) var retainedPrefixes = PrefixMap<Int>() {
        didSet { updateDerivedFlags() }
    }
    /// The revision at which the validation rule of each key prefix last changed.
    @exclusivity(unchecked) var ruleRevisions = PrefixMap<Int64>() {
        didSet { hasRules = !ruleRevisions.isEmpty }
    }
    /// The revision of the last deletion of a validation rule, after which another rule may apply
    /// to its keys.
    @exclusivity(unchecked) var ruleDeletion: Int64 = 0
    /// Whether a reserved key has changed since `retainedPrefixes` and `rules` were read.
    @exclusivity(unchecked) var isOutdated = false {
        didSet { updateDerivedFlags() }
    }

    /// A copy for `Store.fork`. It must name every property that is not derived from others.
    func fork() -> ExtensionState {
        let fork = ExtensionState()
        (fork.changeHistory, fork.times, fork.wills) = (changeHistory.fork(), times, wills)
        (fork.deletions, fork.hasNewDeletions) = (deletions, hasNewDeletions)
        (fork.retainedPrefixes, fork.ruleRevisions, fork.ruleDeletion) = (
            retainedPrefixes, ruleRevisions, ruleDeletion
        )
        (fork.isOutdated, fork.readCount) = (isOutdated, readCount)
        return fork
    }

    private func updateDerivedFlags() {
        wantsAllChanges = isOutdated || !retainedPrefixes.isEmpty || !wills.changedKeys.isEmpty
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

/// The immutable parts of `ExtensionState` that a `StoreView` shares.
struct ExtensionStateView: Sendable {
    let changeHistory: ChangeHistoryView
    let wills: LastWillTable
    let times: TimeMarks
    let deletions: PrefixDeletions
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
