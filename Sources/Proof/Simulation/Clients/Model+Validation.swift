import EtcdMessages
import EtcdWire
import Foundation
import KVCore

/// Validation rules: a write is applied only if it was validated against the rules in force.
extension Model {
    /// The keys that clients use as rules. The second overrides the first for some keys.
    static let ruleKeys = ["k", "k1"].map { ReservedKeys.rules + $0.utf8 }

    /// The rules in force, the most specific last.
    var rules: [Version] {
        guard clusterVersion >= ClusterVersionRecord.versionWithChangeHistory else { return [] }
        return Self.ruleKeys.compactMap { value($0, at: revision) }
    }

    /// The puts of an entry that a rule applies to.
    func validatedPuts(of envelope: Envelope) throws -> [(
        put: Etcdserverpb_PutRequest, rule: Version
    )] {
        let rules = rules
        guard !rules.isEmpty else { return [] }
        return try envelope.puts.filter { !$0.ignoreValue }.compactMap { put in
            rules.last { put.key.starts(with: $0.key.dropFirst(ReservedKeys.rules.count)) }.map {
                (put, $0)
            }
        }
    }

    /// Whether the entry fails because a rule has changed since a member validated it.
    func hasOutdatedValidation(_ envelope: Envelope) throws -> Bool {
        let puts = try validatedPuts(of: envelope)
        guard !puts.isEmpty else { return false }
        let known = EntryExtras(decoding: envelope.extras).ruleRevision
        var changes = puts.map(\.rule.mod)
        if clusterVersion >= ClusterVersionRecord.versionWithPurgeAndDocumentRules {
            // A change to the rule of a shorter prefix also outdates the validation.
            changes = rules.filter { rule in
                puts.contains {
                    $0.put.key.starts(with: rule.key.dropFirst(ReservedKeys.rules.count))
                }
            }.map(\.mod)
        }
        guard changes.contains(where: { max($0, ruleDeletion) > known }) else { return false }
        guard envelope.kind == .confirmedCommit || envelope.kind == .will else { return true }
        // These check their lease first. Both messages have the same fields.
        return leases[try Martletpb_WillRequest(serializedBytes: Data(envelope.body)).lease] != nil
    }
}
