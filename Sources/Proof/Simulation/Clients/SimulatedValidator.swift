import EtcdWire
import KVCore
import MartletReplica
import Synchronization

/// Replaces the server's value validator. Any byte string is a rule, which rejects the values whose
/// checksum equals its own.
final class SimulatedValidator: Sendable {
    static let rejection = EtcdError(
        code: .invalidArgument, message: "the value violates its validation rule")

    private let stored = Mutex<StoredValidationRules?>(nil)

    static func rejects(_ value: some Sequence<UInt8>, rule: [UInt8]) -> Bool {
        value.reduce(0, &+) % 4 == rule.reduce(0, &+) % 4
    }

    func load(_ rules: StoredValidationRules) { stored.withLock { $0 = rules } }

    var checks: ValueChecks {
        ValueChecks {
            self.rule(for: $0) != nil
        } revision: {
            self.revision
        }
    }

    private var revision: Int64 { stored.withLock { $0?.revision ?? 0 } }

    private func rule(for key: ArraySlice<UInt8>) -> [UInt8]? {
        stored.withLock { $0?.rules.last { key.starts(with: $0.prefix) }?.text }
    }

    /// Returns the request to resubmit, or nil if one of its values violates its rule.
    func validate(_ request: ClientRequest) -> ClientRequest? {
        let isRejected: Bool = request.newValues.contains { put in
            rule(for: put.key).map { Self.rejects(put.value, rule: $0) } ?? false
        }
        return isRejected ? nil : request.validated(byRules: revision)
    }
}
