import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

extension StateDifference {
    /// Omits the keys that are or were attached to a lease, because their lifetime belongs to a
    /// process.
    var withoutLeased: StateDifference {
        StateDifference(items: items.filter { !$0.isLeased }, unknown: unknown)
    }

    /// Omits the changes of existing secret marks, without which the history would show later values.
    var keepingMarks: StateDifference {
        StateDifference(
            items: items.filter { $0.old == nil || !$0.key.starts(with: ReservedKeys.secrets) },
            unknown: unknown)
    }

    /// The values of the second state.
    var newValues: [(key: [UInt8], value: [UInt8])] {
        items.compactMap { item in item.new.map { ([UInt8](item.key), [UInt8]($0.value)) } }
    }

    /// Such as `1 key created, 2 keys deleted`.
    var summary: String {
        let created = items.count { $0.old == nil }
        let deleted = items.count { $0.new == nil }
        return [
            (created, "created"), (items.count - created - deleted, "changed"),
            (deleted, "deleted"),
        ].filter { $0.0 > 0 }.map { "\(Words.count($0.0, "key")) \($0.1)" }.joined(separator: ", ")
    }
}

/// Restores a past state, in one transaction if it fits.
///
/// Each write requires that its key is as it was when the difference was computed, so it cannot
/// overwrite a concurrent change. Batches share one identity in the change history, so a later undo
/// treats them as one change. The last batch of an undo is marked as finished, which distinguishes
/// a complete undo from an interrupted one.
struct RollbackPlan {
    private var changeset: Changeset<KeyWrite>
    /// The number of keys that batches are known to have written.
    private(set) var writtenCount: Int = 0
    /// The identity of an undo. Other commands get a new one.
    var undo: Etcd.ChangeIdentity?

    /// - Parameters:
    ///   - items: the differences from the current state to the target.
    ///   - followsBatches: whether it reverts or finishes a change that was written in batches.
    init(_ items: [StateDifference.Item], _ atomicity: AtomicOption, followsBatches: Bool = false) {
        // A transaction fails if one of its keys has changed since the diff was printed.
        let writes: [KeyWrite] = items.map {
            KeyWrite(
                key: $0.key, value: $0.new?.value, expectedRevision: $0.old?.modRevision ?? 0,
                lease: $0.new?.lease ?? 0)
        }
        let isAllowed = atomicity.allowsBatches(
            byDefault: followsBatches || items.allSatisfy { $0.old == nil })
        changeset = Changeset(writes, allowsBatches: isAllowed) {
            $0.key.count + ($0.value?.count ?? 0)
        }
    }

    /// Fails if the change needs batches, and they are not allowed. Writes nothing.
    mutating func rehearse(_ client: KVClient) async throws {
        guard changeset.items.count > 1 else { return }
        do {
            _ = try await changeset.sendWhole {
                try await client.txn(KVTransaction(rehearsing: $0).request)
            }
        } catch is KVClientError {
            // A user who may only read can still preview the change.
        }
    }

    /// Writes the change, and returns its last revision.
    mutating func execute(_ writer: ChangeWriter, _ globals: GlobalOptions) async throws -> Int64 {
        let revision: Int64 = try await write(writer, globals)
        await StagedOverrides.warn(of: changeset.items.map(\.key), writer.client)
        return revision
    }

    private mutating func write(_ writer: ChangeWriter, _ globals: GlobalOptions) async throws
        -> Int64
    {
        var last: Etcd.ChangeIdentity? = undo
        last?.finished = true
        let whole: Int64? = try await changeset.sendWhole {
            try await Self.commit($0, as: last, writer, progress: "nothing was written")
        }
        if let whole { return whole }
        let identity: Etcd.ChangeIdentity =
            if let undo { undo } else { try await writer.client.identityForBatches() }
        let total: Int = changeset.items.count
        var revision: Int64 = 0
        var count: Int = 0
        var progress: String = "nothing was written"
        do {
            try await changeset.sendBatches { batch, isLast in
                revision = try await Self.commit(
                    batch, as: isLast ? last ?? identity : identity, writer, progress: progress)
                count += batch.count
                let key: String = Self.text(batch[batch.count - 1].key)
                progress = "\(count) of \(total) keys were written, up to \(key)"
                Output.note("kvctl: wrote \(count) of \(total) keys")
            }
        } catch {
            writtenCount = count
            if count > 0 {
                Output.note(
                    "kvctl: \(total - count) keys may remain; run this command again to finish")
                writer.printConfirmationHint(globals)
            }
            throw error
        }
        return revision
    }

    private static func text(_ key: Data) -> String { String(rawBytes: [UInt8](key)).shellQuoted }

    /// Runs one transaction, and returns its revision.
    ///
    /// - Parameter progress: what earlier transactions have written, for the error of a conflict.
    private static func commit(
        _ writes: [KeyWrite], as identity: Etcd.ChangeIdentity?, _ writer: ChangeWriter,
        progress: String
    ) async throws -> Int64 {
        let check: String = "kvctl history \(text(writes.first?.key ?? Data()))"
        let response: Etcd.TxnResponse = try await ChangeScope.$identity.withValue(identity) {
            try await writing(check: check) { () throws(KVClientError) in
                try await writer.txn(KVTransaction(writes).request)
            }
        }
        guard !response.succeeded else { return response.header.revision }
        let now: [Data: Etcd.KeyValue]? = try? await writer.client.pairs(of: writes.map(\.key))
        let conflict: KeyWrite? = now.flatMap { now in
            writes.first { (now[$0.key]?.modRevision ?? 0) != $0.expectedRevision }
        }
        let changed: String = conflict.map { text($0.key) } ?? "a key"
        throw CommandFailure(
            "another client changed \(changed) concurrently; \(progress). Check kvctl history "
                + "\(changed), and run this command again")
    }
}
