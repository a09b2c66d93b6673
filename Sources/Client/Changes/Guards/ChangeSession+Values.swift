import EtcdWire
import FoundationEssentials
import KVClient
import MartletSettings
import MartletValidation

/// The server validates each write. This check names all invalid values of a plan before its first one.
extension ChangeSession {
    private typealias Values = [(key: [UInt8], value: [UInt8])]

    /// A dry run checks what the user's permissions allow, and says what it has left out.
    func checkValues(of plan: ChangePlan, _ settings: WriteSettings) async throws {
        let puts: [KeyOperation] = plan.allOperations.filter(\.hasValue)
        // A literal plan is one transaction, so the server's own check is enough.
        guard !puts.isEmpty, !plan.isLiteral || settings.isDryRun else { return }
        let rules: RuleSet
        do {
            rules = try await store.rules()
        } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
            do {
                return try await checkByServer(puts)
            } catch let error as KVClientError
                where settings.isDryRun && error.kind == .refused(.permissionDenied)
            {
                rules = try RuleSet(stored: (try? await readPermitted(ReservedKeys.rules)) ?? [])
                console.note(
                    "could not check the validation rules that you may not read; that needs read "
                        + "permission for the prefix martlet/rules/")
            }
        }
        guard !rules.isEmpty else { return }
        let faults: [(key: Data, fault: InvalidValueError)] = try puts.compactMap { put in
            rules.check([UInt8](try put.value() ?? Data()), for: put.key).map { (put.key, $0) }
        }
        guard !faults.isEmpty else { return }
        let marks: SecretMarks? = try await store.readableMarks()
        try refuse(faults.map { ($0, "\(marks?.cover($0) == false ? $1 : $1.concealed)") })
    }

    /// For a user who may write the values, but not read the rules.
    private func checkByServer(_ puts: [KeyOperation]) async throws {
        let values: Values = try puts.map { ($0.keys.start, [UInt8](try $0.value() ?? Data())) }
        let faults: [Etcd.ValidationFailure]
        do throws(KVClientError) {
            faults = try await store.validate(values)
        } catch {
            // etcd has no validation rules.
            guard error.kind == .refused(.unimplemented) else { throw error }
            return
        }
        if !faults.isEmpty { try refuse(faults.map { ($0.key, $0.reason) }) }
    }

    private func refuse(_ faults: [(key: Data, reason: String)]) throws(ChangeError) {
        for (key, reason) in faults { console.note("\(String(rawBytes: key)): \(reason)") }
        throw ChangeError(
            .invalidValue,
            "\(Words.count(faults.count, "value")) failed validation, so nothing was written; kvctl "
                + "rules list shows the rules")
    }
}

extension KeyStore {
    /// The validation rules whose names begin with `prefix`.
    package func rules(under prefix: [UInt8] = []) async throws -> RuleSet {
        try RuleSet(stored: await range(.keys(.prefix(ReservedKeys.rules + prefix))).kvs)
    }
}

extension RuleSet {
    fileprivate init(stored pairs: [Etcd.KeyValue]) throws {
        self.init(
            try pairs.map { pair in
                let prefix: [UInt8] = Array(pair.key.dropFirst(ReservedKeys.rules.count))
                do throws(InvalidRuleError) {
                    return (prefix, try ValidationRule([UInt8](pair.value)))
                } catch {
                    throw ChangeError(
                        "the rule for \(String(rawBytes: prefix)) is invalid: \(error)")
                }
            })
    }
}
