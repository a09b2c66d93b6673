import Bounds
import EtcdWire
import PrefixMap

// Recording and querying the change history, which retains manual changes and their previous values
// beyond compaction.

extension Store {
    /// Whether the cluster version supports the change history, last wills and validation rules.
    public var hasMemory: Bool { rules.version >= ClusterRules.versionWithMemory }

    /// Whether automatic changes are retained too, for some key prefixes.
    public var keepsPrograms: Bool { !memory.keptPrefixes.isEmpty }

    /// The size of the change history, which is not charged to the quota.
    public var keptBytes: UInt64 { memory.kept.byteCount }

    // MARK: - Recording

    /// Records that the store had `revision` until `time`.
    @inline(never)
    mutating func markTime(of time: UInt64, over revision: Int64) {
        guard hasMemory else { return }
        memory.times.add(TimeMarks.Mark(time: time, revision: revision))
    }

    /// Returns the store's revision at a time in milliseconds since 1970, or 0 if it is no longer
    /// known.
    ///
    /// - Parameter now: The current time on the caller's clock.
    func revision(at time: UInt64, now: UInt64) -> Int64 {
        // Recorded changes have their own timestamps, which may be more precise than the time
        // marks.
        memory.times.revisions(at: time, newest: revision, now: now)
            .map { memory.kept.revision(at: time, within: $0) } ?? 0
    }

    /// Updates the reserved key cache, the unconfirmed changes and the change history for the keys
    /// that an entry changed after `revision`.
    @inline(never)
    mutating func remember(_ entry: ArraySlice<UInt8>, since revision: Int64) {
        if memory.isOutdated { readReservedKeys() }
        guard hasMemory else { return }
        noteOvertakenChanges(since: revision)
        let envelope = Envelope(again: entry)
        let isPersonal = envelope.hasReason
        guard isPersonal || !memory.keptPrefixes.isEmpty else { return }
        var note = ChangeNote(of: envelope)
        note.isAutomatic = !isPersonal && marksAutomaticChanges
        keep(since: revision, isPersonal: isPersonal, note)
    }

    /// Whether retained changes distinguish automatic from manual ones.
    var marksAutomaticChanges: Bool {
        rules.version >= ClusterRules.versionWithPurgeAndDocumentRules
    }

    /// Tracks the deletions after `revision` that the change history has not recorded.
    @inline(never)
    mutating func noteDeletions(since revision: Int64) {
        memory.hasNewDeletions = false
        guard hasMemory else { return }
        let hasKept = memory.kept.first(from: revision + 1) != nil
        for number in history.firstNumber(atOrAfter: revision + 1)..<history.end {
            let version = history[number].version
            guard version.isTombstone,
                !hasKept || memory.kept.newest(of: version)?.modRevision != version.modRevision
            else { continue }
            version.withKey { memory.deletions.note($0, at: version.modRevision) }
        }
    }

    /// Records the changes after a revision: all manual ones, and automatic ones under a prefix
    /// with a retention setting.
    ///
    /// One entry may delete every key. The limits here keep it from evicting the whole history, and
    /// from taking much time on every member.
    mutating func keep(since revision: Int64, isPersonal: Bool, _ note: ChangeNote) {
        let numbers = (history.firstNumber(atOrAfter: revision + 1)..<history.end)
            .prefix(limits.keptChangesAtOnce)
        let room = rules.quotaBytes / KeptHistory.shareOfQuota
        let replacedBytes = numbers.reduce(0) {
            $0 + (history[$1].version.previous?.valueLength ?? 0)
        }
        let hasRoom = replacedBytes <= room / 2
        if !hasRoom { Bound.keptBytes.reached() }
        for number in numbers {
            let version = history[number].version
            let limit = memory.keptPrefixes.entry(for: version.withKey { [UInt8]($0) })?.value
            guard isPersonal || limit != nil else { continue }
            keep(version, note, withReplaced: hasRoom)
            memory.kept.trim(
                recordsOf: version, to: max(limit ?? 0, limits.keptVersions))
        }
        memory.kept.trim(toBytes: room)
    }

    /// Records a change that was just made, with the value that it replaced so that it can be
    /// reverted.
    private mutating func keep(
        _ version: VersionStorage, _ note: ChangeNote, withReplaced hasRoom: Bool
    ) {
        let newest = memory.kept.newest(of: version)
        // A change that a last will made has already been recorded.
        guard newest?.modRevision != version.modRevision else { return }
        // Ignore a compacted tombstone: whether it is still in memory depends on this member's
        // trimming.
        let replaced = version.previous.flatMap { reader.isRetained($0) ? $0 : nil }
        let previous: Int64
        if let replaced {
            previous = replaced.modRevision
        } else if let newest, !newest.isTombstone {
            previous = KeptChange.unknownRevision
        } else {
            // For a key deleted before the last compaction, the prefix's last deletion is the only
            // trace.
            let gone = version.withKey { memory.deletions.last(near: $0) }
            previous = max(newest?.modRevision ?? 0, min(gone, compactedRevision), 0)
        }
        var before: VersionStorage?
        if hasRoom, let replaced, !replaced.isTombstone, replaced.modRevision != newest?.modRevision
        {
            before = replaced
        }
        let record = KeptChange.record(
            of: version,
            KeptChange.Content(previousRevision: previous, before: before, note: note))
        memory.kept.add(record)
        hasher.combine(record)
    }

    /// Returns the retained changes of a range, by key and then newest first, and whether there are
    /// more.
    public func keptChanges(
        _ request: HistoryRequest, limit: Int, maximumBytes: Int, by principal: Principal? = nil
    ) throws(EtcdError) -> (changes: [KeptChange], more: Bool) {
        guard !request.key.isEmpty || !request.rangeEnd.isEmpty else { throw .emptyKey }
        let keys = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
        let filter = try filter(keys, for: principal)
        var range = KeptPlace.range(keys)
        if request.beforeRevision > 0 {
            range.start =
                request.key.withUnsafeBytes {
                    KeptPlace.of($0, at: request.beforeRevision - 1)
                }[...]
        }
        var (changes, bytes, more) = ([KeptChange](), 0, false)
        memory.kept.byKey.reader.scan(range) { record in
            if let filter, filter.hides(key: KeptChange(record).key) { return true }
            guard changes.count < limit, bytes < maximumBytes else {
                more = true
                return false
            }
            changes.append(KeptChange(record))
            bytes += record.keyLength + record.valueLength
            return true
        }
        return (changes, more)
    }

    /// The revision before which changes may have been removed from the change history.
    public var keptBeginning: Int64 { memory.kept.beginning }

    /// Returns the newest revision whose retained changes are older than `time`, or nil if there is
    /// none.
    ///
    /// - Parameters:
    ///   - now: The current time.
    ///   - milliseconds: The maximum time span after the oldest change that one call covers.
    public func outdatedRevision(
        before time: UInt64, now: UInt64, atOnce milliseconds: UInt64
    ) -> Int64? {
        guard let oldest = memory.kept.first(from: 0) else { return nil }
        let newest = revision(at: time, now: now)
        guard oldest.modRevision <= newest else { return nil }
        let next = KeptChange(oldest).note.time.addingReportingOverflow(milliseconds)
        let step = next.overflow ? newest : revision(at: next.partialValue, now: now)
        return min(max(step, oldest.modRevision), newest)
    }
}
