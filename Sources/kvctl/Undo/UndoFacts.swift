import KVClient

/// What `UndoChoice` needs to know about a subtree. Reading it changes nothing.
struct UndoFacts {
    /// The latest manual change.
    var latest: StoredChange
    /// Newest first, up to the first one that is pending.
    var undos: [UnfinishedUndo] = []
    /// The revision at which the newest open canary rollout began, or 0.
    var canaryStart: Int64 = 0
}

extension UndoFacts {
    /// Unless the search is exhaustive, older undos count as abandoned.
    private static let maxRevisions: Int = 2_000

    /// Nil if the subtree has no manual change.
    static func read(_ reader: ChangeReader, canaries: [Rollouts.Entry], isExhaustive: Bool)
        async throws -> UndoFacts?
    {
        guard let latest = try await latestChange(reader) else { return nil }
        let starts: [Int64] = canaries.map { $0.values.map(\.modRevision).min() ?? $0.revision }
        var facts = UndoFacts(latest: latest, canaryStart: starts.max() ?? 0)
        try await facts.readUndos(reader, isExhaustive: isExhaustive)
        return facts
    }

    private static func latestChange(_ reader: ChangeReader) async throws -> StoredChange? {
        var log = ChangeLog(reader.client, ranges: reader.subtree.ranges)
        var revision: Int64 = 0
        while revision == 0, let records = try await log.nextRevision() {
            if records[0].note.automatic || records.allSatisfy(\.keptValue) { continue }
            revision = records[0].kv.modRevision
        }
        // A truncated record may omit all keys of this subtree.
        for truncated in log.truncatedRevisions.reversed() where truncated > revision {
            guard try await reader.client.changeNote(at: truncated)?.automatic != true else {
                continue
            }
            if let hidden = try await reader.change(containing: truncated) { return hidden }
        }
        return revision > 0 ? try await reader.change(containing: revision) : nil
    }

    private mutating func readUndos(_ reader: ChangeReader, isExhaustive: Bool) async throws {
        var log = ChangeLog(
            reader.client, ranges: reader.subtree.ranges, from: latest.revisions.upperBound,
            keysOnly: true)
        var seen: Set<Int64> = []
        for _ in 0..<(isExhaustive ? Int.max : Self.maxRevisions) {
            guard undos.last?.isPending != true, let records = try await log.nextRevision() else {
                return
            }
            let identity: Etcd.ChangeIdentity = records[0].note.identity
            if identity.reverts > 0, seen.insert(identity.id).inserted,
                let found = try await undo(
                    endingWith: records[0], reader, isExhaustive: isExhaustive)
            {
                undos.append(found)
            }
        }
    }

    private func undo(
        endingWith record: Etcd.ChangeRecord, _ reader: ChangeReader, isExhaustive: Bool
    )
        async throws -> UnfinishedUndo?
    {
        let identity: Etcd.ChangeIdentity = record.note.identity
        let isLatest: Bool = record.kv.modRevision == latest.revisions.upperBound
        // An older undo counts only if both its record and its marker say that it is unfinished.
        let needsBothSigns: Bool = !isLatest && !isExhaustive
        if needsBothSigns, identity.finished { return nil }
        let isMarked: Bool = try await UndoMarker(id: identity.id, reader.client).isSet()
        if !isMarked {
            guard !needsBothSigns, try await !Self.hasFinished(record, reader.client) else {
                return nil
            }
        }
        let evidence: UnfinishedUndo.Evidence = isMarked ? .marker : .history
        guard let change = try await reader.knownChange(containing: identity.reverts) else {
            return UnfinishedUndo(marker: identity.id, evidence: evidence, isLatest: isLatest)
        }
        return try await UnfinishedUndo(
            of: change, marker: identity.id, evidence, latest: latest, reader)
    }

    /// Its last batch may lie outside of the subtree.
    private static func hasFinished(_ undo: Etcd.ChangeRecord, _ client: KVClient)
        async throws(KVClientError) -> Bool
    {
        guard !undo.note.identity.finished else { return true }
        var log = ChangeLog(client, ranges: [], keysOnly: true)
        while let later = try await log.nextRevision()?.first,
            later.kv.modRevision > undo.kv.modRevision
        {
            if ChangeKey(later) == ChangeKey(undo), later.note.identity.finished { return true }
        }
        return false
    }
}
