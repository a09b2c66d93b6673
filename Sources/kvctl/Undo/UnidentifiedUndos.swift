import KVClient

/// Finds interrupted undos among the records that have no identity; see `UnidentifiedChanges`.
struct UnidentifiedUndos {
    /// Each candidate costs a read of the change before it.
    private static let maxCandidates: Int = 20

    private let reader: ChangeReader
    private let latest: StoredChange
    private let isExhaustive: Bool
    private var predecessors: Set<Int64> = []

    init(_ reader: ChangeReader, latest: StoredChange, isExhaustive: Bool) {
        self.reader = reader
        self.latest = latest
        self.isExhaustive = isExhaustive
    }

    /// The undo that the records of one revision may belong to.
    mutating func read(_ records: [Etcd.ChangeRecord]) async throws -> UnfinishedUndo? {
        let previous: Int64 = records[0].previousRevision
        let isLatest: Bool = records[0].kv.modRevision == latest.revisions.upperBound
        let isLikely: Bool = isLatest || UnidentifiedChanges.mayBeBatch(records)
        let isWithinLimit: Bool = predecessors.count < Self.maxCandidates
        let isCandidate: Bool = isExhaustive || (isLikely && isWithinLimit)
        guard isCandidate, previous > 0, predecessors.insert(previous).inserted,
            try await reader.client.changeNote(at: previous) != nil,
            let earlier = try await reader.knownChange(containing: previous)
        else { return nil }
        let marker = UndoMarker(of: earlier, reader.client)
        let isMarked: Bool = try await marker.isSet()
        if !isMarked {
            guard isLatest, UnidentifiedChanges.isReversal(latest, of: earlier) else { return nil }
        }
        let undo = try await UnfinishedUndo(
            of: earlier, marker: marker.lease, isMarked ? .marker : .resemblance, latest: latest,
            reader)
        return isMarked || undo.remainingCount > 0 ? undo : nil
    }
}
