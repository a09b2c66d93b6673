import KVClient
import MartletChanges

/// Detects that the change that a wait without a write is for was reverted because nobody
/// confirmed it. All readers then run the stored values, so the wait would otherwise report
/// success for values that are gone.
struct RevertCheck {
    /// The start of the reason that the cluster records for a revert. It is part of the replicated
    /// state, and never changes.
    private static let revertReason: String = "taken back"

    private let client: KVClient
    private let ranges: [KeyRange]

    init(_ ranges: [KeyRange], _ client: KVClient) {
        self.client = client
        self.ranges = ranges
    }

    /// Whether the last change up to a revision has been reverted since. False if the caller may not read
    /// it.
    func isChangeReverted(after start: Int64) async throws -> Bool {
        guard !ranges.isEmpty else { return false }
        do {
            let outcomes = ConfirmationOutcomes(try await client.lastWills())
            let reverts: [Etcd.ChangeRecord] = try await reverts(after: start, outcomes).filter {
                $0.previousRevision <= start
            }
            guard let reverted = reverts.map(\.previousRevision).max() else { return false }
            guard try await hasChange(after: reverted, before: start + 1, outcomes) else {
                return true
            }
            Output.note(
                "kvctl: warning: an earlier change, revision \(reverted), was not confirmed and is reverted"
            )
            return false
        } catch let error as KVClientError
            where [.refused(.unimplemented), .refused(.permissionDenied)].contains(error.kind)
        {
            return false
        }
    }

    private func reverts(after start: Int64, _ outcomes: ConfirmationOutcomes)
        async throws -> [Etcd.ChangeRecord]
    {
        var found: [Etcd.ChangeRecord] = []
        for range in ranges {
            var log = ChangeLog(client, ranges: [range], keysOnly: true)
            while let records = try await log.nextRevision(), records[0].kv.modRevision > start {
                if try await isRevert(records[0].kv, records[0].note, outcomes) {
                    found += records
                }
            }
        }
        return found
    }

    private func hasChange(after first: Int64, before last: Int64, _ outcomes: ConfirmationOutcomes)
        async throws -> Bool
    {
        for range in ranges {
            let changes: [KeyChanges.Transition]
            do {
                changes = try await KeyChanges.read(client, range).changes
            } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
                continue
            }
            for change in changes {
                guard first < change.pair.modRevision, change.pair.modRevision < last else {
                    continue
                }
                if try await !isRevert(change.pair, change.note, outcomes) { return true }
            }
        }
        return false
    }

    private func isRevert(
        _ pair: Etcd.KeyValue, _ note: Etcd.ChangeNote?, _ outcomes: ConfirmationOutcomes
    ) async throws -> Bool {
        if let known = outcomes.hasRestored[pair.modRevision] { return known }
        // Only root and the author see an outcome. Others can still tell the end of a lease from a
        // client's write, which is manual if it has a reason.
        guard let note else { return false }
        if note.automatic { return !note.reason.isEmpty }
        guard note.reason.hasPrefix(Self.revertReason) else { return false }
        return try await undoesAnotherUser(pair)
    }

    /// Anybody can write that reason, so the history must also show the revert.
    private func undoesAnotherUser(_ pair: Etcd.KeyValue) async throws -> Bool {
        guard let caller = try client.userName(), caller != "root" else { return false }
        let history = try await KeyChanges.read(client, .key([UInt8](pair.key)))
        var changes: [KeyChanges.Transition] = history.changes.filter {
            $0.pair.modRevision <= pair.modRevision
        }
        guard let revert = changes.popLast(), let undone = changes.last else { return false }
        return undone.note?.user != caller && undone.before == revert.after
    }
}

/// The cluster's record of how confirmed commits and last wills have ended.
private struct ConfirmationOutcomes {
    /// Whether the end of a lease has restored keys, by the revision that it wrote.
    private(set) var hasRestored: [Int64: Bool] = [:]

    init(_ wills: Etcd.WillsResponse) {
        // An outcome that wrote nothing has the revision of an earlier write.
        for ended in wills.ended.reversed() where ended.outcome != .cancelled {
            hasRestored[ended.revision] = ended.restoredCount > 0
        }
    }
}
