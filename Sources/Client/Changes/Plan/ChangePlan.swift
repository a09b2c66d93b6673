import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// What a command wants to write: operations, their conditions and a reason.
package struct ChangePlan {
    /// Where the operations take effect.
    package enum Route {
        case direct
        /// They become the staged values of a new rollout.
        case staged(Rollout)
        /// They are the staged values of this rollout, which ends with them.
        case promoted(StoredRollout)
    }

    package var operations: [KeyOperation]
    /// Whether the user has typed each operation. Such a plan is never split or amended in silence.
    package let isLiteral: Bool
    /// A transaction's comparisons. If one fails, `alternative` runs instead of the operations.
    package var conditions: [KVTransaction.Condition] = []
    package var alternative: [KeyOperation] = []
    /// The reason to record if the user gives none.
    package var reason: String = ""
    package var route: Route = .direct
    /// The puts expire after this time.
    package var ttlSeconds: Int64?
    /// For an undo, a revision of the change that it reverts.
    package var revertedRevision: Int64 = 0

    /// The keys that a rule or a mark in the operations is for.
    package var governedKeys: Selection?
    /// Only `kvctl rules del` sets this.
    package var removesMark: Bool = false
    /// The keys that the command decides, although it may find them as it wants them.
    package var decidedKeys: KeyScope?
    /// The keys that are left alone, because their wanted state is unknown.
    package var unknownKeys: [Data] = []
    /// A refusal that follows the preview, because the user needs that to judge it.
    package var objection: ChangeError?
    /// The start of a question at the terminal, such as `Revert it`.
    package var question: String?
    /// The refusal if nobody can be asked, for a plan whose keys nobody has named.
    package var refusalWithoutConsent: ChangeError?

    /// Whether a write is sent again if its response is lost, and a read shows that it is missing.
    package var isRepeatable: Bool = false
    /// Whether a dry run is for another user, whose permissions it cannot check.
    package var isForOtherUser: Bool = false
    /// The command that shows whether a write was applied; by default, the first key's history.
    package var check: String?
    /// What a wait is for, if that is not just the operations.
    package var awaited: (() async throws -> WrittenValues)?

    package init(literal operations: [KeyOperation]) {
        self.operations = operations
        isLiteral = true
    }

    package init(computed operations: [KeyOperation]) {
        self.operations = operations
        isLiteral = false
    }

    /// Restores a state. Each write requires that its key is as it was when the difference was
    /// computed, so it cannot overwrite a concurrent change.
    init(restoring difference: StateDifference) {
        self.init(computed: difference.items.map(KeyOperation.init))
        unknownKeys = difference.unknown
    }

    /// The operations of both branches.
    var allOperations: [KeyOperation] {
        alternative.isEmpty ? operations : operations + alternative
    }

    package func awaitedValues() async throws -> WrittenValues {
        try await awaited?() ?? WrittenValues(allOperations)
    }

    /// The old and the new pairs of a computed plan.
    package func difference(in store: any KeyStore) async throws -> StateDifference {
        var items: [StateDifference.Item] = operations.compactMap(\.difference)
        let unread: [KeyOperation] = operations.filter { $0.difference == nil }
        for batch in Batches.of(unread, byteCount: \.byteCount) {
            let stored: [Data: Etcd.KeyValue] = try await store.pairs(of: batch.map(\.key))
            for operation in batch {
                var new: Etcd.KeyValue? = operation.isDeletion ? nil : Etcd.KeyValue()
                new?.key = operation.key
                new?.value = try operation.value() ?? Data()
                items.append(.init(key: operation.key, old: stored[operation.key], new: new))
            }
        }
        return StateDifference(
            items: items.sorted { $0.key.precedes($1.key) }, unknown: unknownKeys)
    }
}

extension [KeyOperation] {
    /// For a computed plan, such as `1 key created, 2 keys deleted`.
    package var summary: String {
        let created: Int = count(where: \.isCreation)
        let deleted: Int = count(where: \.isDeletion)
        return [(created, "created"), (count - created - deleted, "changed"), (deleted, "deleted")]
            .filter { $0.0 > 0 }.map { "\(Words.count($0.0, "key")) \($0.1)" }
            .joined(separator: ", ")
    }
}
