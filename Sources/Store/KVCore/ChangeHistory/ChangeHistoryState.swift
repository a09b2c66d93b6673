/// The change history, with the indexes that relate it to times and to unrecorded deletions.
struct ChangeHistoryState {
    var records = ChangeHistory()
    var times = TimeMarks() {
        didSet { markedTimes = times.covered }
    }
    /// The timestamps for which a change needs no new time mark. Every put reads it.
    private(set) var markedTimes = TimeMarks.Covered()
    /// The last unrecorded deletion for each key prefix.
    var deletions = PrefixDeletions()
    /// Whether the entry being applied has deleted a key.
    var hasNewDeletions: Bool = false

    /// A copy for `Store.fork`.
    mutating func fork() -> ChangeHistoryState {
        var fork = ChangeHistoryState()
        fork.records = records.fork()
        fork.times = times
        fork.deletions = deletions
        fork.hasNewDeletions = hasNewDeletions
        return fork
    }
}
