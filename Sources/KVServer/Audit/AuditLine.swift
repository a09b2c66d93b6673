import EtcdWire
import KVCore
import MartletJSONCoding
import MartletReplica

/// Helpers for the audit log's line format. A line never contains values or passwords.
enum AuditLine {
    /// Longer keys are truncated to this many bytes.
    static let maxKeyBytes = 1_000

    /// Returns the log index recorded in a line, or nil if the line is malformed or belongs to
    /// another cluster.
    static func index(in line: some Collection<UInt8>, of cluster: String) -> UInt64? {
        let line = String(decoding: line, as: UTF8.self)
        // `AuditFormatter` ends every line with this suffix.
        let end = ",\"cluster\":\"\(cluster)\"}"
        guard line.hasSuffix(end) else { return nil }
        return line.dropLast(end.count).split(separator: ":").last.flatMap { UInt64($0) }
    }

    static func text(_ bytes: some Collection<UInt8>) -> JSON {
        let shown = String(decoding: bytes.prefix(maxKeyBytes), as: UTF8.self)
        return .string(bytes.count > maxKeyBytes ? shown + "…" : shown)
    }
}

extension AuditedEntry {
    /// The operation's name, as in `kvctl`, and the details that the changed keys do not show.
    var request: (name: String, details: [(String, JSON)]) {
        switch envelope.kind {
        case .put: return ("put", [])
        case .deleteRange: return ("del", [])
        case .txn: return ("txn", [])
        case .confirmedCommit, .will:
            let change = try? LeaseTransaction(decoding: envelope.body)
            let name: String =
                if envelope.kind == .confirmedCommit {
                    "txn to confirm"
                } else if change?.transaction == nil {
                    "confirm"
                } else {
                    "last will"
                }
            return (name, [("lease", .string(String(change?.lease ?? 0, radix: 16)))])
        case .purge:
            let key = (try? PurgeRequest(decoding: envelope.body))?.key ?? []
            return ("history purge", [("key", AuditLine.text(key))])
        case .compact:
            let revision = (try? CompactionRequest(decoding: envelope.body))?.revision ?? 0
            return ("compaction", [("compacted", .integer(revision))])
        case .leaseRevoke:
            let id = (try? LeaseRevokeRequest(decoding: envelope.body))?.id ?? 0
            return ("lease revoke", [("lease", .string(String(id, radix: 16)))])
        case .leaseExpiry: return ("lease expiry", [])
        case .alarm: return ("alarm", [])
        case .configuration:
            let members = MembershipRecord.decode(envelope.body)?.members ?? []
            return (
                "member",
                [
                    (
                        "members",
                        .array(
                            members.map { member in
                                .object([
                                    ("id", .string(String(member.id, radix: 16))),
                                    ("urls", .array(member.peerURLs.map(JSON.string))),
                                    ("isLearner", .bool(member.role == .learner)),
                                ])
                            })
                    )
                ]
            )
        case .auth:
            return AuthEntry.decode(envelope.body)?.change.request ?? ("auth", [])
        case .noop, .leaseGrant, .leaseCheckpoint, .memberAttributes, .clusterVersion,
            .memberReport, .historyExpiry:
            preconditionFailure("entries of kind \(envelope.kind) are not audited")
        }
    }
}

extension AuthChange {
    fileprivate var request: (name: String, details: [(String, JSON)]) {
        func name(_ name: [UInt8]) -> (String, JSON) { ("name", AuditLine.text(name)) }
        func role(_ name: [UInt8]) -> (String, JSON) { ("role", AuditLine.text(name)) }
        func range(_ key: [UInt8], _ end: [UInt8]) -> [(String, JSON)] {
            [("key", AuditLine.text(key))]
                + (end.isEmpty ? [] : [("rangeEnd", AuditLine.text(end))])
        }
        switch self {
        case .enable: return ("auth enable", [])
        case .disable: return ("auth disable", [])
        case .addUser(let user, _): return ("user add", [name(user)])
        case .deleteUser(let user): return ("user delete", [name(user)])
        case .changePassword(let user, _): return ("user passwd", [name(user)])
        case .grantRole(let granted, let user):
            return ("user grant-role", [name(user), role(granted)])
        case .revokeRole(let revoked, let user):
            return ("user revoke-role", [name(user), role(revoked)])
        case .addRole(let added): return ("role add", [role(added)])
        case .deleteRole(let deleted): return ("role delete", [role(deleted)])
        case .grantPermission(let permission, let changed):
            return (
                "role grant-permission",
                [role(changed), ("access", .string("\(permission.access)"))]
                    + range(permission.key, permission.rangeEnd)
            )
        case .revokePermission(let key, let end, let changed):
            return ("role revoke-permission", [role(changed)] + range(key, end))
        }
    }
}
