import KVClient

/// An undo that may have been interrupted.
struct UnfinishedUndo: Equatable {
    enum Evidence: Equatable {
        case marker
        /// The change history has no last batch. The web UI sets no marker, and a full store grants
        /// none.
        case history
    }

    /// The change that it reverts; nil if the caller cannot read all of that.
    var change: StoredChange?
    var marker: Int64
    var evidence: Evidence
    /// Whether the latest change is this undo, or another one of the same change.
    var isLatest: Bool
    /// The keys that it has yet to revert.
    var remainingCount: Int = 0
    /// Whether it covers the same keys as the caller's prefix and permissions.
    var hasSameScope: Bool = false

    /// Whether the user must deal with it before any older undo.
    var isPending: Bool { isLatest || remainingCount > 0 }
}

extension UnfinishedUndo {
    init(
        of change: StoredChange, marker: Int64, _ evidence: Evidence, latest: StoredChange,
        _ reader: ChangeReader
    ) async throws {
        self.init(
            change: change, marker: marker, evidence: evidence,
            isLatest: latest.isUndo(of: change, marker: marker),
            remainingCount: try await Reversal(of: change, laterChanges: .keep, reader).count,
            hasSameScope: UndoMarker(of: change, reader.client).lease == marker)
    }
}

extension StoredChange {
    fileprivate func isUndo(of change: StoredChange, marker: Int64) -> Bool {
        guard let note, note.hasIdentity else { return false }
        return note.identity.id == marker
            || change.records.contains { $0.kv.modRevision == note.identity.reverts }
    }
}
