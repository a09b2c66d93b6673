import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletClientCommand
import MartletSettings

/// The operator's side of rollouts: reading, starting, widening and ending them.
///
/// Several operators may act at once, and any of them may be interrupted. A start first writes the
/// record as a draft, which subscribers ignore, so that none receives half of the values. It then
/// checks for overlapping rollouts: of two concurrent starts, at least one sees the other's draft
/// and gives up. Finally, it stages the values and publishes the record.
///
/// Every later write requires that the record still has the revision that was read, so it cannot
/// revive a rollout that another operator has ended. Failure reports name that revision too, so an
/// old report does not stop a rollout that was widened or retried since.
struct Rollouts {
    /// A stored rollout, with its staged values and failure reports.
    struct Entry {
        var rollout: Rollout
        var revision: Int64
        var values: [Etcd.KeyValue] = []
        /// The failure reports for the rollout's current version.
        var failures: [(instance: String, reason: String)] = []
        /// The store's revision when this was read.
        var readAt: Int64 = 0

        var isStopped: Bool { rollout.stopsOnFailure && !failures.isEmpty }

        /// The first failure and the operator's choices; nil without a failure.
        var failureAdvice: String? {
            let prefix: String = String(rawBytes: rollout.prefix).shellQuoted
            return failures.first.map { failure in
                "\(failure.instance) failed to apply the staged values (\(failure.reason)); retry "
                    + "with kvctl rollout widen \(prefix) --to \(rollout.target), or end the "
                    + "rollout: kvctl rollout abort \(prefix)"
            }
        }

        /// The condition that no other client has widened or ended the rollout.
        var isUnchanged: KVTransaction.Condition {
            .modRevision(of: Data(Rollout.recordKey(rollout.prefix)), .equal, revision)
        }
    }

    /// All rollouts and subscriber statuses.
    struct State {
        var entries: [Entry] = []
        var reports: [SubscriberStatus] = []
        var leases: [Int64: [RolloutProgress.Reader]] = [:]

        /// The rollouts and statuses that overlap a prefix.
        func overlapping(_ prefix: [UInt8]) -> State {
            func meets(_ other: [UInt8]) -> Bool {
                other.starts(with: prefix) || prefix.starts(with: other)
            }
            return State(
                entries: entries.filter { meets($0.rollout.prefix) },
                reports: reports.filter { meets($0.range.rawBytes) })
        }

        /// Finds the rollout of a key or prefix argument.
        func find(_ text: String) throws(CommandFailure) -> Entry {
            let prefix = DirectoryPrefix(text.rawBytes).bytes
            // These two overlap, so at most one of them has a rollout.
            let names: [[UInt8]] = [prefix, text.rawBytes]
            guard let entry = entries.first(where: { names.contains($0.rollout.prefix) }) else {
                let others = entries.map { String(rawBytes: $0.rollout.prefix) }
                throw CommandFailure(
                    "\(String(rawBytes: prefix)) has no canary rollout; "
                        + (others.isEmpty
                            ? "start one with kvctl rollout start, or see who runs its values with "
                                + "kvctl rollout status \(text.shellQuoted)"
                            : "rollouts are in progress for \(others.joined(separator: ", "))"))
            }
            return entry
        }
    }

    let client: KVClient

    init(_ client: KVClient) { self.client = client }

    static func target(_ text: String) throws(CommandFailure) -> RolloutTarget {
        do throws(Subscriber.Fault) {
            return try RolloutTarget(text)
        } catch {
            throw .usage("--to: \(error)")
        }
    }

    // MARK: - Reads

    func state() async throws -> State {
        let entries: [Entry] = try await entries()
        var state = State(entries: entries)
        for pair in try await client.state(of: .prefix(ReservedKeys.instances)).pairs {
            guard let report = SubscriberStatus(pair) else { continue }
            state.reports.append(report)
            state.leases[pair.lease, default: []].append(
                .init(name: report.subscriber.name, label: report.label))
        }
        return state
    }

    func entries() async throws -> [Entry] {
        var entries: [Entry] = []
        let (pairs, revision) = try await client.state(of: .prefix(ReservedKeys.rollouts))
        for pair in pairs {
            guard case .record(let prefix)? = Rollout.Place(pair.key) else { continue }
            // Treat an unreadable record as a draft: no subscriber gets its values, and it must be
            // aborted.
            let rollout =
                Rollout(prefix: prefix, stored: [UInt8](pair.value)) ?? .unreadable(prefix)
            entries.append(Entry(rollout: rollout, revision: pair.modRevision, readAt: revision))
        }
        for pair in pairs {
            switch Rollout.Place(pair.key) {
            case .value(let key):
                if let place = entries.firstIndex(where: { key.starts(with: $0.rollout.prefix) }) {
                    entries[place].values.append(pair)
                }
            case .refusal(_, let instance):
                guard let failure = RolloutFailure(stored: [UInt8](pair.value)),
                    let place = entries.firstIndex(where: { $0.revision == failure.rollout })
                else { continue }
                entries[place].failures.append((instance, failure.reason))
            case .record, nil: break
            }
        }
        return entries
    }

    /// The key that a staged value is for.
    static func stableKey(_ pair: Etcd.KeyValue) -> Data {
        Data(pair.key.dropFirst(ReservedKeys.newValues.count))
    }

    /// Fails if another rollout overlaps the prefix.
    ///
    /// - Parameter revision: identifies the caller's own rollout, which is ignored.
    func checkNoOverlap(_ prefix: [UInt8], for revision: Int64 = 0) async throws {
        for entry in try await state().overlapping(prefix).entries where entry.revision != revision
        {
            let other = String(rawBytes: entry.rollout.prefix)
            throw CommandFailure(
                "a rollout for \(other) is already in progress"
                    + (entry.rollout.isDraft ? ", but its start has not finished" : "")
                    + "; end it first: "
                    + (entry.rollout.isDraft
                        ? "" : "kvctl rollout promote \(other.shellQuoted), or ")
                    + "kvctl rollout abort \(other.shellQuoted)")
        }
    }

    /// Warns if no running subscriber receives a rollout's values, so that it tests nothing.
    func warnIfUnmatched(_ rollout: Rollout) async {
        // The rollout is in effect; a failed read must not report it as failed.
        guard let reports = try? await state().overlapping(rollout.prefix).reports,
            !reports.contains(where: { rollout.target.includes($0.subscriber, salt: rollout.salt) })
        else { return }
        let count = Set(reports.map(\.subscriber.name)).count
        let prefix = String(rawBytes: rollout.prefix).shellQuoted
        Output.note(
            "kvctl: warning: \(rollout.target) matches no subscriber; "
                + (count == 0
                    ? "none is running for \(prefix). Start one with kvctl run or watch --as NAME, "
                        + "or look for a missing permission in its log"
                    : "kvctl rollout status \(prefix) lists the \(count) running, and kvctl rollout "
                        + "widen selects more"))
    }

    // MARK: - Changes

    /// Claims the prefix with a draft, stages the values, and then publishes the target.
    ///
    /// - Parameter stage: writes the staged values, under the condition that it receives.
    func start(_ rollout: Rollout, stage: (KVTransaction.Condition) async throws -> Void)
        async throws
    {
        var draft = Entry(rollout: rollout, revision: 0)
        draft.rollout.isDraft = true
        draft.revision = try await put(draft.rollout, over: 0)
        do {
            // Check again, because a rollout for an overlapping prefix may have started
            // concurrently.
            try await checkNoOverlap(rollout.prefix, for: draft.revision)
        } catch {
            // Delete only the record. Any staged values belong to the other rollout.
            try? await end(draft, with: [.delete(.key(Rollout.recordKey(rollout.prefix)))])
            throw error
        }
        do {
            try await stage(draft.isUnchanged)
        } catch {
            try? await end(draft)
            throw error
        }
        _ = try await put(rollout, over: draft.revision)
    }

    /// Changes the target. The record gets a new revision, which supersedes earlier failure
    /// reports.
    func widen(_ entry: Entry, to target: RolloutTarget) async throws {
        try Self.checkComplete(entry)
        // A stopped rollout reaches no subscriber, so any target is allowed.
        guard target.covers(entry.rollout.target) || entry.isStopped else {
            throw CommandFailure(
                "the new target must include the current one, \(entry.rollout.target); choose a larger "
                    + "percentage or fewer labels. To revert all subscribers: kvctl rollout abort "
                    + String(rawBytes: entry.rollout.prefix).shellQuoted)
        }
        var rollout = entry.rollout
        rollout.target = target
        _ = try await put(rollout, over: entry.revision)
    }

    static func checkComplete(_ entry: Entry) throws(CommandFailure) {
        guard entry.rollout.isDraft else { return }
        let name = String(rawBytes: entry.rollout.prefix).shellQuoted
        throw CommandFailure(
            "the rollout's values are still being staged; if that command was interrupted, run: kvctl rollout abort \(name)"
        )
    }

    /// Writes the record if it is still at `revision`, and returns its new revision.
    func put(
        _ rollout: Rollout, over revision: Int64, if conditions: [KVTransaction.Condition] = []
    ) async throws -> Int64 {
        let record = KeyWrite(
            key: Data(Rollout.recordKey(rollout.prefix)), value: Data(rollout.stored),
            expectedRevision: revision)
        return try await change(KVTransaction([record], if: conditions))
    }

    @discardableResult
    func change(_ transaction: KVTransaction) async throws -> Int64 {
        let response = try await writing(check: "kvctl rollout status") {
            () throws(KVClientError) in
            try await client.txn(transaction.request)
        }
        guard response.succeeded else {
            throw CommandFailure(
                "another client changed the rollout concurrently; check kvctl rollout status")
        }
        return response.header.revision
    }

    /// Deletes the rollout, so that all subscribers see the stable values.
    func end(_ entry: Entry, with operations: [KVTransaction.Operation]? = nil) async throws {
        try await change(
            KVTransaction(if: [entry.isUnchanged], then: operations ?? Self.ending(entry)))
    }

    static func ending(_ entry: Entry) -> [KVTransaction.Operation] {
        let prefix = entry.rollout.prefix
        return [
            .delete(.key(Rollout.recordKey(prefix))), .delete(.prefix(Rollout.valueKey(prefix))),
            .delete(.prefix(Rollout.failureKey(prefix))),
        ]
    }
}
