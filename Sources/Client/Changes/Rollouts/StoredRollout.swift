import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts

/// A rollout's record, with its staged values and failure reports.
///
/// Several operators may act at once, and any of them may be interrupted. Every write therefore requires
/// that the record still has the revision that was read, so it cannot revive a rollout that another
/// operator has ended. Failure reports name that revision too, so an old report does not stop a rollout
/// that was widened or retried since.
package struct StoredRollout: Sendable {
    static let conflict: ChangeError = ChangeError(
        .conflict, "another client changed the rollout concurrently; check kvctl rollout status")

    package var rollout: Rollout
    package var revision: Int64
    package var values: [Etcd.KeyValue] = []
    /// The failure reports for the rollout's current version.
    package var failures: [(instance: String, reason: String)] = []
    /// The store's revision when this was read.
    package var readAt: Int64 = 0
    var startedAt: Int64 = 0

    /// Decodes the keys under `ReservedKeys.rollouts`, as of a revision.
    static func all(in pairs: [Etcd.KeyValue], at revision: Int64) -> [StoredRollout] {
        var all: [StoredRollout] = []
        for pair in pairs {
            guard case .record(let prefix)? = Rollout.Place(pair.key) else { continue }
            // Treat an unreadable record as a draft: no subscriber gets its values, and it must be
            // aborted.
            let rollout =
                Rollout(prefix: prefix, stored: [UInt8](pair.value)) ?? .unreadable(prefix)
            all.append(
                StoredRollout(
                    rollout: rollout, revision: pair.modRevision, readAt: revision,
                    startedAt: pair.createRevision))
        }
        for pair in pairs {
            switch Rollout.Place(pair.key) {
            case .value(let key):
                if let place = all.firstIndex(where: { key.starts(with: $0.rollout.prefix) }) {
                    all[place].values.append(pair)
                }
            case .refusal(_, let instance):
                guard let failure = RolloutFailure(stored: [UInt8](pair.value)),
                    let place = all.firstIndex(where: { $0.revision == failure.rollout })
                else { continue }
                all[place].failures.append((instance, failure.reason))
            case .record, nil: break
            }
        }
        return all
    }

    /// The key that a staged value is for.
    package static func stableKey(_ pair: Etcd.KeyValue) -> Data {
        Data(pair.key.dropFirst(ReservedKeys.newValues.count))
    }

    package var isStopped: Bool { rollout.stopsOnFailure && !failures.isEmpty }

    package var firstFailure: String? {
        failures.first.map { "\($0.instance) failed to apply the staged values (\($0.reason))" }
    }

    /// The first failure and the operator's choices; nil without a failure.
    package var failureAdvice: String? {
        let prefix: String = rollout.prefix.quoted
        return firstFailure.map {
            "\($0); retry with kvctl rollout widen \(prefix) --to \(rollout.target), or end the "
                + "rollout: kvctl rollout abort \(prefix)"
        }
    }

    package func overlaps(_ prefix: [UInt8]) -> Bool {
        rollout.prefix.starts(with: prefix) || prefix.starts(with: rollout.prefix)
    }

    /// The condition that no other client has widened or ended the rollout.
    var isUnchanged: KVTransaction.Condition {
        .modRevision(of: Rollout.recordKey(rollout.prefix), .equal, revision)
    }

    /// The condition that no subscriber has reported a failure since the rollout was read. Empty if the
    /// rollout continues on failure.
    var hasNoNewFailures: [KVTransaction.Condition] {
        let reports: KeyRange = .prefix(Rollout.failureKey(rollout.prefix))
        return rollout.stopsOnFailure ? [.noPuts(in: reports, after: readAt)] : []
    }

    var ending: [KVTransaction.Operation] {
        [
            .delete(.key(Rollout.recordKey(rollout.prefix))),
            .delete(.prefix(Rollout.valueKey(rollout.prefix))),
            .delete(.prefix(Rollout.failureKey(rollout.prefix))),
        ]
    }

    func checkIsComplete() throws(ChangeError) {
        guard rollout.isDraft else { return }
        throw ChangeError(
            "the rollout's values are still being staged; if that command was interrupted, run: kvctl "
                + "rollout abort \(rollout.prefix.quoted)")
    }
}

extension KeyStore {
    package func rollouts() async throws(KVClientError) -> [StoredRollout] {
        let (pairs, revision) = try await state(of: .prefix(ReservedKeys.rollouts))
        return StoredRollout.all(in: pairs, at: revision)
    }

    /// - Parameter revision: identifies the caller's own rollout, which is ignored.
    package func checkNoRollout(overlaps prefix: [UInt8], except revision: Int64 = 0) async throws {
        for stored in try await rollouts()
        where stored.overlaps(prefix) && stored.revision != revision {
            let other: String = stored.rollout.prefix.quoted
            throw ChangeError(
                "a rollout for \(other) is already in progress"
                    + (stored.rollout.isDraft
                        ? ", but its start has not finished; end it first: "
                        : "; end it first: kvctl rollout promote \(other), or ")
                    + "kvctl rollout abort \(other)")
        }
    }

    /// Changes the target. The record gets a new revision, which supersedes earlier failure reports.
    ///
    /// - Parameter approve: throws if the values must not reach further subscribers. A retry needs no
    ///   approval.
    package func widen(
        _ stored: StoredRollout, to target: RolloutTarget, approve: () async throws -> Void
    ) async throws {
        try stored.checkIsComplete()
        // A stopped rollout reaches no subscriber, so none loses the staged values.
        guard target.covers(stored.rollout.target) || stored.isStopped else {
            throw ChangeError(
                "the new target must include the current one, \(stored.rollout.target); choose a "
                    + "larger percentage or fewer labels. To revert all subscribers: kvctl rollout "
                    + "abort \(stored.rollout.prefix.quoted)")
        }
        let isRetry: Bool = stored.rollout.target.covers(target)
        if !isRetry { try await approve() }
        var rollout: Rollout = stored.rollout
        rollout.target = target
        _ = try await put(
            rollout, over: stored.revision, if: isRetry ? [] : stored.hasNoNewFailures)
    }

    /// Deletes the rollout, so that all subscribers see the stable values.
    package func end(_ stored: StoredRollout, with operations: [KVTransaction.Operation]? = nil)
        async throws
    {
        _ = try await changeRecord(if: [stored.isUnchanged], operations ?? stored.ending)
    }

    /// Writes the record if it is still at `revision`, and returns its new revision.
    func put(
        _ rollout: Rollout, over revision: Int64, if conditions: [KVTransaction.Condition] = []
    )
        async throws -> Int64
    {
        try await changeRecord(
            if: conditions + [StoredRollout(rollout: rollout, revision: revision).isUnchanged],
            [.put(Rollout.recordKey(rollout.prefix), Data(rollout.stored))])
    }

    private func changeRecord(
        if conditions: [KVTransaction.Condition], _ operations: [KVTransaction.Operation]
    ) async throws -> Int64 {
        let response: Etcd.TxnResponse
        do throws(KVClientError) {
            response = try await commit(
                KVTransaction(if: conditions, then: operations).request, revertedWith: nil)
        } catch {
            guard error.kind == .outcomeUnknown else { throw error }
            throw ChangeError(.outcomeUnknown(error, check: "kvctl rollout status"))
        }
        guard response.succeeded else { throw StoredRollout.conflict }
        return response.header.revision
    }
}
