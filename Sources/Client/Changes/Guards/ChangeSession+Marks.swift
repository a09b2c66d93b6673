import EtcdWire
import FoundationEssentials
import KVClient
import MartletSettings

/// Nothing but `kvctl rules del` removes a secret mark, because the history would then show the values.
/// `ImportSource` has the rules for the secret keys themselves.
extension ChangeSession {
    func sparingMarks(in draft: ChangePlan) async throws -> ChangePlan {
        guard !draft.removesMark, draft.allOperations.contains(where: { endangersMarks($0, draft) })
        else { return draft }
        var plan: ChangePlan = draft
        var spared: [Data] = []
        plan.operations = try await spare(in: draft.operations, draft, &spared)
        plan.alternative = try await spare(in: draft.alternative, draft, &spared)
        if plan.revertedRevision > 0, plan.operations.isEmpty { throw refusal(of: spared[0]) }
        guard !spared.isEmpty else { return plan }
        let names: [String] = spared.map { $0.dropFirst(ReservedKeys.secrets.count).quoted }
        console.note(
            "kept the secret \(names.count == 1 ? "mark" : "marks") of \(Words.list(names)); only "
                + "kvctl rules del --secret removes one")
        return plan
    }

    /// A lease would remove a mark later. A bulk command also keeps a mark as it is, because another one
    /// may cover fewer keys.
    private func endangersMarks(_ operation: KeyOperation, _ plan: ChangePlan) -> Bool {
        let expires: Bool = operation.lease != 0 || plan.ttlSeconds != nil
        return (operation.isDeletion || expires || !plan.isLiteral && !operation.isCreation)
            && operation.keys.intersection(.prefix(ReservedKeys.secrets)) != nil
    }

    private func spare(in operations: [KeyOperation], _ plan: ChangePlan, _ spared: inout [Data])
        async throws -> [KeyOperation]
    {
        var kept: [KeyOperation] = []
        for var operation in operations {
            operation.sparesMarks = endangersMarks(operation, plan)
            if !operation.sparesMarks {
                kept.append(operation)
            } else if !operation.deletedRanges.isEmpty {
                let marks: SecretMarks = try await store.readableMarks() ?? SecretMarks()
                spared += marks.all.map(\.key).filter(operation.keys.contains).map { Data($0) }
                kept.append(operation)
            } else if plan.isLiteral {
                throw refusal(of: operation.key)
            } else {
                spared.append(operation.key)
            }
        }
        return kept
    }

    private func refusal(of mark: Data) -> ChangeError {
        let prefix: Data = mark.dropFirst(ReservedKeys.secrets.count)
        return ChangeError(
            .secret,
            "that would remove a secret mark, and the history would then show the values, so nothing "
                + "was changed. To remove one, run: "
                + console.suggestion(
                    "kvctl rules del --secret \(prefix.isEmpty ? "PREFIX" : prefix.quoted)"))
    }
}

extension KeyStore {
    /// Nil if the server does not tell this user, as etcd does not.
    package func readableMarks() async throws(KVClientError) -> SecretMarks? {
        do throws(KVClientError) {
            return try await secretMarks()
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return nil
        }
    }
}
