/// Decides, without I/O, what an `undo` without `--revision` reverts.
struct UndoChoice: Equatable {
    /// Only the first two write anything.
    enum Outcome: Equatable {
        case revertLatest
        case resume(StoredChange)
        case nothingToResume
        /// The user probably means the canary rollout, and not the change before it.
        case canaryIsNewer
        /// The latest change may be an unfinished undo, of a change that cannot be read.
        case unreadable
        /// Other changes have followed the interrupted undo of this one.
        case overtaken(StoredChange, UnfinishedUndo)
    }

    let outcome: Outcome
    /// The markers of undos that have nothing left to do.
    let staleMarkers: [Int64]

    init(_ facts: UndoFacts, resumes: Bool) {
        let unfinished: Outcome? = facts.undos.compactMap { Self.outcome(of: $0, resumes: resumes) }
            .first
        let hasNewerCanary: Bool = facts.canaryStart > facts.latest.revisions.upperBound
        if resumes {
            outcome = unfinished ?? .nothingToResume
            staleMarkers = []
        } else {
            outcome = unfinished ?? (hasNewerCanary ? .canaryIsNewer : .revertLatest)
            staleMarkers = facts.undos.filter { !$0.isPending && $0.hasSameScope }.map(\.marker)
        }
    }

    /// Nil if the undo does not affect the choice.
    private static func outcome(of undo: UnfinishedUndo, resumes: Bool) -> Outcome? {
        guard let change = undo.change else { return undo.isLatest ? .unreadable : nil }
        guard !resumes else {
            let lacksOnlyItsResult: Bool = undo.evidence == .marker && undo.hasSameScope
            return undo.isPending || lacksOnlyItsResult ? .resume(change) : nil
        }
        if undo.isLatest { return .resume(change) }
        return undo.isPending ? .overtaken(change, undo) : nil
    }
}
