/// The state of Martlet's extensions to etcd: the change history, last wills and reserved keys.
///
/// It is a class, so that a store carries only one reference for all three. Only its store mutates
/// it, and the parts that views share never change.
@usableFromInline final class ExtensionState {
    @exclusivity(unchecked) var history = ChangeHistoryState()
    @exclusivity(unchecked) var wills = LastWillTable() {
        didSet {
            willBytes = wills.byteCount
            updateWantsAllChanges()
        }
    }
    @exclusivity(unchecked) var reservedKeys = ReservedKeyCache() {
        didSet {
            hasRules = !reservedKeys.ruleRevisions.isEmpty
            updateWantsAllChanges()
        }
    }

    // Every put reads these, so they are cached as scalars.
    /// Whether automatic changes must be examined too, not only manual ones.
    @exclusivity(unchecked) private(set) var wantsAllChanges: Bool = false
    /// Whether any validation rule exists.
    @exclusivity(unchecked) @usableFromInline final var hasRules: Bool = false
    /// The quota used by last wills.
    @exclusivity(unchecked) private(set) var willBytes: UInt64 = 0

    /// A copy for `Store.fork`.
    func fork() -> ExtensionState {
        let fork = ExtensionState()
        fork.history = history.fork()
        fork.wills = wills
        fork.reservedKeys = reservedKeys
        return fork
    }

    private func updateWantsAllChanges() {
        wantsAllChanges =
            reservedKeys.isOutdated || !reservedKeys.retainedPrefixes.isEmpty
            || !wills.changedKeys.isEmpty
    }
}

/// The immutable parts of `ExtensionState` that a `StoreView` shares.
struct ExtensionStateView: Sendable {
    let changeHistory: ChangeHistoryView
    let wills: LastWillTable
    let times: TimeMarks
    let deletions: PrefixDeletions
    let ruleDeletion: Int64
}
