import FoundationEssentials
import KVClient
import KVRollouts

/// The two writes that belong to a rollout.
///
/// A start first writes the record as a draft, which subscribers ignore, so that none receives half of
/// the values. It then checks for overlapping rollouts: of two concurrent starts, at least one sees the
/// other's draft and gives up. Finally, it stages the values and publishes the record.
///
/// A promotion writes the values and deletes the rollout in one transaction, which fails if a subscriber
/// has stopped the rollout since it was read. In batches, it first widens the rollout to all subscribers.
/// The staged values then hide the half-written stable ones until the last batch ends the rollout.
extension ChangeWriter {
    /// Adapts the operations and their transactions to the plan's route.
    mutating func followRoute() {
        switch plan.route {
        case .direct: break
        case .staged:
            settings.allowsBatches = true
            for index in plan.operations.indices {
                plan.operations[index].keys = Rollout.valueRange(plan.operations[index].keys)
                plan.operations[index].storedRevision = nil
            }
        case .promoted(let stored):
            committer.conditions = [stored.isUnchanged] + stored.hasNoNewFailures
            // The revert of a confirmed commit must not bring the rollout back.
            if settings.confirmationSeconds == nil { committer.ending = stored.ending }
        }
    }

    mutating func stage(_ rollout: Rollout) async throws {
        var draft = StoredRollout(rollout: rollout, revision: 0)
        draft.rollout.isDraft = true
        draft.revision = try await store.put(draft.rollout, over: 0)
        do {
            try await store.checkNoRollout(overlaps: rollout.prefix, except: draft.revision)
        } catch {
            // Delete only the record. Any staged values belong to the other rollout.
            try? await store.end(draft, with: [.delete(.key(Rollout.recordKey(rollout.prefix)))])
            throw error
        }
        committer.conditions = [draft.isUnchanged]
        do {
            try await writeOperations()
        } catch {
            try? await store.end(draft)
            let cause: String = (error as? IncompleteChange)?.cause.lines[0] ?? "\(error)"
            result = ChangeResult(isDryRun: false)
            throw ChangeError(
                "could not stage the values, so the rollout was not started: \(cause)")
        }
        _ = try await store.put(rollout, over: draft.revision)
    }

    mutating func promote(_ original: StoredRollout) async throws {
        var stored: StoredRollout = original
        try await writeOperations { writer in
            stored.rollout.target = .share(100)
            stored.rollout.stopsOnFailure = false
            stored.revision = try await writer.store.put(
                stored.rollout, over: stored.revision, if: original.hasNoNewFailures)
            writer.committer.conditions = [stored.isUnchanged]
        }
        guard committer.ending.isEmpty else { return }
        do {
            try await store.end(stored)
        } catch let error as ChangeError {
            throw IncompleteChange(result: result, cause: error)
        }
    }

    /// How to go on after a part of a promotion; nil for other plans.
    var resumption: String? {
        guard case .promoted(let stored) = plan.route else { return nil }
        return stored.resumptionAdvice
    }
}
