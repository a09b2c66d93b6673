import EtcdWire
import MartletBounds
import MartletPrefixMap

// Recording and querying the change history, which retains manual changes and their previous values
// beyond compaction.

extension Store {
    /// The smallest quota whose budget holds the present change history.
    public var quotaForChangeHistory: UInt64 { changeHistoryBytes * ChangeHistory.quotaDivisor }

    /// Whether the cluster version supports the change history, last wills and validation rules.
    public var supportsChangeHistory: Bool {
        versionRecord.clusterVersion >= ClusterVersionRecord.versionWithChangeHistory
    }

    /// Whether automatic changes are retained too, for some key prefixes.
    public var retainsAutomaticChanges: Bool {
        !extensionState.reservedKeys.retainedPrefixes.isEmpty
    }

    /// The size of the change history, which is not charged to the quota.
    public var changeHistoryBytes: UInt64 { extensionState.history.records.byteCount }

    // MARK: - Recording

    /// Records that the store had `revision` until `time`.
    @inline(never)
    mutating func markTime(of time: UInt64, over revision: Int64) {
        guard supportsChangeHistory else { return }
        extensionState.history.times.add(TimeMarks.Mark(time: time, revision: revision))
    }

    /// Returns the store's revision at a time in milliseconds since 1970, or 0 if it is no longer
    /// known.
    ///
    /// - Parameter now: The current time on the caller's clock.
    func revision(at time: UInt64, now: UInt64) -> Int64 {
        // Recorded changes have their own timestamps, which may be more precise than the time
        // marks.
        extensionState.history.times.revisions(at: time, newest: revision, now: now)
            .map { extensionState.history.records.revision(at: time, within: $0) } ?? 0
    }

    /// Updates the reserved key cache, the unconfirmed changes and the change history for the keys
    /// that an entry changed after `revision`.
    @inline(never)
    mutating func processChanges(_ entry: ArraySlice<UInt8>, since revision: Int64) {
        if extensionState.reservedKeys.isOutdated { readReservedKeys() }
        guard supportsChangeHistory else { return }
        noteOvertakenChanges(since: revision)
        let envelope = Envelope(redecoding: entry)
        let isManual = envelope.hasReason
        guard isManual || !extensionState.reservedKeys.retainedPrefixes.isEmpty else { return }
        var note = changeNote(of: envelope)
        note.isAutomatic = !isManual && marksAutomaticChanges
        recordChanges(since: revision, isManual: isManual, note)
    }

    /// The note for an entry's changes. Older members skip an identity, so it waits for the cluster
    /// version.
    func changeNote(of envelope: Envelope) -> ChangeNote {
        var note = ChangeNote(of: envelope)
        if envelope.hasReason,
            versionRecord.clusterVersion >= ClusterVersionRecord.versionWithChangeIdentity
        {
            note.identity = EntryExtras(decoding: envelope.extras).identity
        }
        return note
    }

    /// Whether retained changes distinguish automatic from manual ones.
    var marksAutomaticChanges: Bool {
        versionRecord.clusterVersion >= ClusterVersionRecord.versionWithPurgeAndDocumentRules
    }

    /// Tracks the deletions after `revision` that the change history has not recorded.
    @inline(never)
    mutating func noteDeletions(since revision: Int64) {
        extensionState.history.hasNewDeletions = false
        guard supportsChangeHistory else { return }
        let hasRecords = extensionState.history.records.first(from: revision + 1) != nil
        for number in history.firstNumber(atOrAfter: revision + 1)..<history.end {
            let version = history[number].version
            guard version.isTombstone,
                !hasRecords
                    || extensionState.history.records.newest(of: version)?.modRevision
                        != version.modRevision
            else { continue }
            version.withKey { extensionState.history.deletions.note($0, at: version.modRevision) }
        }
    }

    /// Records the changes after a revision: all manual ones, and automatic ones under a prefix
    /// with a retention setting.
    ///
    /// One entry may delete every key. The limits here keep it from evicting the whole history, and
    /// from taking much time on every member.
    mutating func recordChanges(since revision: Int64, isManual: Bool, _ note: ChangeNote) {
        let numbers = (history.firstNumber(atOrAfter: revision + 1)..<history.end)
            .prefix(limits.recordedChangesPerEntry)
        let budget = versionRecord.quotaBytes / ChangeHistory.quotaDivisor
        let replacedBytes = numbers.reduce(0) {
            $0 + (history[$1].version.previous?.valueLength ?? 0)
        }
        let fitsBudget = replacedBytes <= budget / 2
        if !fitsBudget { Bound.keptBytes.reached() }
        var recordCount: Int = 0
        for number in numbers {
            let version = history[number].version
            let limit = extensionState.reservedKeys.retainedPrefixes.entry(
                for: version.withKey { [UInt8]($0) })?
                .value
            guard isManual || limit != nil else { continue }
            recordChange(version, note, withReplaced: fitsBudget)
            recordCount += 1
            extensionState.history.records.trim(
                recordsOf: version, to: max(limit ?? 0, limits.retainedVersions))
        }
        if recordCount == limits.recordedChangesPerEntry, let last = numbers.last {
            let truncated: Int64 = history[last].version.modRevision
            extensionState.history.records.truncatedRevisions.append(truncated)
        }
        extensionState.history.records.trim(toBytes: budget)
    }

    /// Records a change that was just made, with the value that it replaced so that it can be
    /// reverted.
    private mutating func recordChange(
        _ version: VersionStorage, _ note: ChangeNote, withReplaced fitsBudget: Bool
    ) {
        let newest = extensionState.history.records.newest(of: version)
        // A change that a last will made has already been recorded.
        guard newest?.modRevision != version.modRevision else { return }
        // Ignore a compacted tombstone: whether it is still in memory depends on this member's
        // trimming.
        let replaced = version.previous.flatMap { reader.isRetained($0) ? $0 : nil }
        let previous: Int64
        if let replaced {
            previous = replaced.modRevision
        } else if let newest, !newest.isTombstone {
            previous = ChangeRecord.unknownRevision
        } else {
            // For a key deleted before the last compaction, the prefix's last deletion is the only
            // trace.
            let gone = version.withKey { extensionState.history.deletions.last(near: $0) }
            previous = max(newest?.modRevision ?? 0, min(gone, compactedRevision), 0)
        }
        var before: VersionStorage?
        if fitsBudget, let replaced, !replaced.isTombstone,
            replaced.modRevision != newest?.modRevision
        {
            before = replaced
        }
        let record = ChangeRecord.record(
            of: version,
            ChangeRecord.Content(previousRevision: previous, before: before, note: note))
        extensionState.history.records.add(record)
        hasher.combine(record)
    }

    /// Returns the retained changes of a range, by key and then newest first, and whether there are
    /// more.
    public func changeRecords(
        _ request: HistoryRequest, limit: Int, maximumBytes: Int, by principal: Principal? = nil
    ) throws(EtcdError) -> (changes: [ChangeRecord], more: Bool) {
        guard !request.key.isEmpty || !request.rangeEnd.isEmpty else { throw .emptyKey }
        let keys = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
        let filter = try filter(keys, for: principal)
        var range = ChangeRecordKey.range(keys)
        if request.beforeRevision > 0 {
            range.start =
                request.key.withUnsafeBytes {
                    ChangeRecordKey.of($0, at: request.beforeRevision - 1)
                }[...]
        }
        var changes = [ChangeRecord]()
        var bytes = 0
        var more = false
        extensionState.history.records.byKey.reader.scan(range) { record in
            if let filter, filter.hides(key: ChangeRecord(record).key) { return true }
            guard changes.count < limit, bytes < maximumBytes else {
                more = true
                return false
            }
            changes.append(ChangeRecord(record))
            bytes += record.keyLength + record.valueLength
            return true
        }
        return (changes, more)
    }

    /// The revision before which changes may have been removed from the change history.
    public var changeHistoryStart: Int64 { extensionState.history.records.startRevision }

    /// Returns the newest revision whose retained changes are older than `time`, or nil if there is
    /// none.
    ///
    /// - Parameters:
    ///   - now: The current time.
    ///   - milliseconds: The maximum time span after the oldest change that one call covers.
    public func expiredRevision(
        before time: UInt64, now: UInt64, atOnce milliseconds: UInt64
    ) -> Int64? {
        guard let oldest = extensionState.history.records.first(from: 0) else { return nil }
        let newest = revision(at: time, now: now)
        guard oldest.modRevision <= newest else { return nil }
        let next = ChangeRecord(oldest).note.time.addingReportingOverflow(milliseconds)
        let step = next.overflow ? newest : revision(at: next.partialValue, now: now)
        return min(max(step, oldest.modRevision), newest)
    }
}
