import ClientCommand
import FoundationEssentials
import KVClient
import Settings

extension StateDifference {
    /// Omits the keys that are or were attached to a lease, because their lifetime belongs to a
    /// process.
    var withoutLeased: StateDifference {
        StateDifference(
            items: items.filter { ($0.old?.lease ?? 0) == 0 && ($0.new?.lease ?? 0) == 0 },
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
struct RollbackPlan {
    private let steps: [[StateDifference.Item]]

    /// - Parameter items: the differences from the current state to the target.
    init(_ items: [StateDifference.Item]) {
        steps = Batches.of(items) { $0.key.count + ($0.new?.value.count ?? 0) }
    }

    /// Runs the batches and prints the progress. Returns the last revision.
    func execute(_ writer: ChangeWriter, _ globals: GlobalOptions) async throws -> Int64 {
        var hasBegun = false
        do {
            return try await execute(writer) { done, count in
                hasBegun = true
                if count > 1 { Output.note("kvctl: wrote batch \(done) of \(count)") }
            }
        } catch {
            if hasBegun { writer.printConfirmationHint(globals) }
            throw error
        }
    }

    /// Runs the batches in order. Returns the last revision.
    ///
    /// - Parameter done: called after each batch, with its number and the total.
    func execute(_ writer: ChangeWriter, done: (Int, Int) -> Void) async throws -> Int64 {
        var revision: Int64 = 0
        for (index, step) in steps.enumerated() {
            let response = try await writing(check: "kvctl history \(text(step[0].key))") {
                () throws(KVClientError) in
                try await writer.txn(Self.request(step))
            }
            guard response.succeeded else {
                throw await failure(at: index, of: step, writer.client)
            }
            revision = response.header.revision
            done(index + 1, steps.count)
        }
        return revision
    }

    private func text(_ key: Data) -> String { String(rawBytes: [UInt8](key)).shellQuoted }

    /// Builds a transaction that fails if a key has changed since the diff was printed.
    private static func request(_ step: [StateDifference.Item]) -> Etcd.TxnRequest {
        var request = Etcd.TxnRequest()
        for item in step {
            var compare = Etcd.Compare()
            (compare.key, compare.target, compare.result) = (item.key, .mod, .equal)
            compare.modRevision = item.old?.modRevision ?? 0
            request.compare.append(compare)
            var operation = Etcd.RequestOp()
            if let pair = item.new {
                operation.requestPut.key = item.key
                operation.requestPut.value = pair.value
            } else {
                operation.requestDeleteRange.key = item.key
            }
            request.success.append(operation)
        }
        return request
    }

    /// The error for a conflict, which names the changed key and the batches already written.
    private func failure(
        at index: Int, of step: [StateDifference.Item], _ client: KVClient
    ) async -> CommandFailure {
        var changed = "a key"
        for item in step {
            guard let now = try? await client.range(.keys(.key([UInt8](item.key)))) else { break }
            if now.kvs.first?.modRevision ?? 0 != item.old?.modRevision ?? 0 {
                changed = text(item.key)
                break
            }
        }
        let done =
            index == 0
            ? "nothing was written"
            : "\(index) of \(steps.count) batches were written, up to \(text(steps[index - 1].last!.key))"
        return CommandFailure(
            "another client changed \(changed) concurrently; \(done). Check kvctl history \(changed), "
                + "and roll back again")
    }
}
