import ClientCommand
import FoundationEssentials
import KVClient
import Settings

/// Chooses the change for an `undo` without `--revision`: the latest manual one, or the one whose
/// undo was interrupted.
struct UndoChoice {
    private struct Interruption {
        /// The change that was being reverted.
        let change: StoredChange
        let marker: UndoMarker
    }

    /// Without `--resume`, older undos count as abandoned.
    private static let maxRevisions: Int = 2_000
    /// Each record without an identity costs a read of the change before it.
    private static let maxUnidentified: Int = 20

    let reader: ChangeReader
    let globals: GlobalOptions
    let resumes: Bool
    let isDryRun: Bool

    private var client: KVClient { reader.client }
    private var subtree: Subtree { reader.subtree }
    private var printer: Printer { globals.printer }

    func choose() async throws -> UndoCommand.Target {
        let latest: StoredChange = try await latestChange()
        if let change = try await interruptedChange(before: latest) {
            Output.note("kvctl: resuming the interrupted undo of \(change.summary(printer))")
            return .resumed(change, latest: latest)
        }
        guard !resumes else {
            throw CommandFailure("there is no interrupted undo; nothing was changed")
        }
        Output.note("kvctl: the latest manual change is \(latest.summary(printer))")
        if (try? await hasWrites(after: latest.revisions.upperBound)) == true {
            Output.note("kvctl: there are later changes, but \(otherClientsHint)")
        }
        return .latest(latest)
    }

    private func command(for change: StoredChange) -> String {
        UndoCommand.advice(revision: change.revisions.upperBound, under: subtree.text, globals)
    }

    // MARK: - The latest change

    private var otherClientsHint: String {
        "undo does not choose the writes of other clients, such as etcdctl. Find the revision with "
            + "kvctl history \(subtree.placeholderText) --prefix, and pass it as --revision"
    }

    private func latestChange() async throws -> StoredChange {
        var log = ChangeLog(client, ranges: subtree.ranges)
        var revision: Int64 = 0
        while revision == 0, let records = try await log.nextRevision() {
            if records[0].note.automatic || records.allSatisfy(\.keptValue) { continue }
            revision = records[0].kv.modRevision
        }
        // A truncated record may omit all keys of this subtree.
        for truncated in log.truncatedRevisions.reversed() where truncated > revision {
            guard try await client.changeNote(at: truncated)?.automatic != true else { continue }
            if let hidden = try await reader.change(containing: truncated) { return hidden }
        }
        if revision > 0, let change = try await reader.change(containing: revision) {
            return change
        }
        await SlashHint.note(forHistoryOf: subtree, client)
        throw CommandFailure(
            "the change history has no manual change"
                + (subtree.text.isEmpty ? "" : " of \(subtree.text.shellQuoted)")
                + " that you may read; \(otherClientsHint)")
    }

    /// Whether a key was put after a revision, or the number of keys has changed.
    private func hasWrites(after revision: Int64) async throws(KVClientError) -> Bool {
        for range in try await HistoryReader.readable(subtree.ranges, by: client).0 {
            if try await client.differs(range, from: revision) { return true }
        }
        return false
    }

    // MARK: - Interrupted undos

    /// The change whose undo is to be finished. Fails if the user may mean either that or `latest`.
    private func interruptedChange(before latest: StoredChange) async throws -> StoredChange? {
        var log = ChangeLog(
            client, ranges: subtree.ranges, from: latest.revisions.upperBound, keysOnly: true)
        var undos: Set<Int64> = []
        var predecessors: Set<Int64> = []
        for _ in 0..<(resumes ? Int.max : Self.maxRevisions) {
            guard let records = try await log.nextRevision() else { break }
            let record: Etcd.ChangeRecord = records[0]
            let isLatest: Bool = record.kv.modRevision == latest.revisions.upperBound
            var found: Interruption?
            if record.note.identity.reverts > 0 {
                guard undos.insert(record.note.identity.id).inserted else { continue }
                found = try await interruption(ofUndo: record, latest: isLatest ? latest : nil)
            } else if !record.note.hasIdentity, !record.note.automatic,
                isLatest || resumes || UnidentifiedChanges.mayBeBatch(records),
                resumes || predecessors.count < Self.maxUnidentified,
                predecessors.insert(record.previousRevision).inserted
            {
                found = try await interruption(before: record, latest: isLatest ? latest : nil)
            }
            if let found, try await isToBeResumed(found, latest) { return found.change }
        }
        return nil
    }

    /// - Parameters:
    ///   - record: the newest one of an undo.
    ///   - latest: that undo, if no manual change has followed it.
    private func interruption(ofUndo record: Etcd.ChangeRecord, latest: StoredChange?) async throws
        -> Interruption?
    {
        let identity: Etcd.ChangeIdentity = record.note.identity
        let isExpected: Bool = latest != nil || resumes
        guard isExpected || !identity.finished else { return nil }
        let marker = UndoMarker(id: identity.id, client)
        if try await !marker.isSet() {
            // The web UI sets no marker, and a full store grants none.
            guard isExpected, try await !hasFinished(record) else { return nil }
        }
        if let change = try await knownChange(containing: identity.reverts) {
            return Interruption(change: change, marker: marker)
        }
        guard let latest else { return nil }
        throw CommandFailure(
            "\(latest.name) belongs to an undo that may be unfinished, of a change that you cannot "
                + "read; nothing was changed. To revert that undo: \(command(for: latest))")
    }

    /// Its last batch may lie outside of the subtree.
    private func hasFinished(_ undo: Etcd.ChangeRecord) async throws(KVClientError) -> Bool {
        guard !undo.note.identity.finished else { return true }
        var log = ChangeLog(client, ranges: [], keysOnly: true)
        while let later = try await log.nextRevision()?.first,
            later.kv.modRevision > undo.kv.modRevision
        {
            if ChangeKey(later) == ChangeKey(undo), later.note.identity.finished {
                return true
            }
        }
        return false
    }

    /// Without an identity, only a marker shows that a record belongs to an interrupted undo.
    private func interruption(before record: Etcd.ChangeRecord, latest: StoredChange?) async throws
        -> Interruption?
    {
        guard record.previousRevision > 0,
            try await client.changeNote(at: record.previousRevision) != nil,
            let earlier = try await knownChange(containing: record.previousRevision)
        else { return nil }
        let marker = UndoMarker(of: earlier, client)
        if try await marker.isSet() { return Interruption(change: earlier, marker: marker) }
        guard let latest, UnidentifiedChanges.isReversal(latest, of: earlier),
            try await Reversal(of: earlier, laterChanges: .keep, reader).count > 0
        else { return nil }
        if resumes { return Interruption(change: earlier, marker: marker) }
        throw CommandFailure(
            lines: [
                "\(latest.name) reverts a part of \(earlier.name), and the change history does not say whether that was all that it should; nothing was changed",
                "To revert the rest: \(command(for: earlier))",
                "To take back \(latest.name) instead: \(command(for: latest))",
            ], status: ExitStatus.failure)
    }

    /// Nil also if the histories have lost a part of it.
    private func knownChange(containing revision: Int64) async throws -> StoredChange? {
        do {
            return try await reader.change(containing: revision)
        } catch is CommandFailure {
            return nil
        }
    }

    private func isToBeResumed(_ interruption: Interruption, _ latest: StoredChange) async throws
        -> Bool
    {
        let change: StoredChange = interruption.change
        if isUndo(latest, of: interruption) { return true }
        let left: Int = try await Reversal(of: change, laterChanges: .keep, reader).count
        let isOwn: Bool = UndoMarker(of: change, client).lease == interruption.marker.lease
        guard left > 0 else {
            if resumes { return try await interruption.marker.isSet() && isOwn }
            if isOwn, !isDryRun { await interruption.marker.clear() }
            return false
        }
        if resumes { return true }
        let suggest: (String) -> String = globals.connection.suggestion
        let prefix: String = subtree.text.isEmpty ? "" : subtree.text.shellQuoted + " "
        throw CommandFailure(
            lines: [
                "the undo of \(change.summary(printer)) was interrupted, and other changes have followed; nothing was changed",
                isOwn
                    ? "To revert the remaining \(Words.count(left, "key")) and keep the later changes: \(suggest("kvctl undo \(prefix)--resume"))"
                    : "It had another prefix or user; to finish it, repeat that command with --resume",
                "To revert the latest change instead: \(command(for: latest))",
                "To abandon it: \(suggest("kvctl lease revoke \(LeaseText.hex(interruption.marker.lease))"))",
            ], status: ExitStatus.failure)
    }

    /// Whether the latest change is that undo, or another one of the same change.
    private func isUndo(_ latest: StoredChange, of interruption: Interruption) -> Bool {
        guard let note = latest.note, note.hasIdentity else {
            return UnidentifiedChanges.isReversal(latest, of: interruption.change)
        }
        return note.identity.id == interruption.marker.lease
            || interruption.change.records.contains { $0.kv.modRevision == note.identity.reverts }
    }
}
