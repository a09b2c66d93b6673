import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

extension Member {
    /// Applies a change to users or roles, by default as root.
    @discardableResult
    func change(_ change: AuthChange, by user: String = "root") -> EtcdError? {
        let entry = AuthEntry(
            change, tokenSecret: Array(repeating: 7, count: AuthState.tokenSecretBytes))
        if store.versionRecord.clusterVersion < ClusterVersionRecord.versionWithUsers {
            let rules = ClusterVersionRecord(
                clusterVersion: ClusterVersionRecord.versionWithUsers,
                quotaBytes: store.versionRecord.quotaBytes)
            apply(.clusterVersion, rules.encode())
        }
        return apply(.auth, entry.encode(), by: user).error
    }

    /// Applies the entry for a user's request.
    func apply(
        _ kind: EntryKind, _ body: [UInt8], by user: String, authRevision: UInt64? = nil
    ) -> ApplyResult {
        apply(
            Envelope.encode(
                kind: kind, origin: Origin(member: 1, boot: 1, sequence: index + 1),
                authRevision: authRevision ?? store.auth.revision, user: user.raw, body: body))
    }

    func principal(_ user: String) -> Principal {
        Principal(name: [UInt8](user.utf8), authRevision: store.auth.revision)
    }

    /// Adds the root user and enables authentication.
    func enableAuth() {
        #expect(change(.addUser(AuthState.root, passwordHash: [1])) == nil)
        #expect(change(.grantRole(AuthState.root, user: AuthState.root)) == nil)
        #expect(change(.enable) == nil)
    }

    /// Adds a user with one role of the same name that has these permissions.
    func addUser(_ name: String, _ permissions: (Permission.Access, String, String)...) {
        let bytes = [UInt8](name.utf8)
        #expect(change(.addUser(bytes, passwordHash: [1])) == nil)
        #expect(change(.addRole(bytes)) == nil)
        #expect(change(.grantRole(bytes, user: bytes)) == nil)
        for (access, key, end) in permissions {
            let permission = Permission(
                access, key: [UInt8](key.utf8), rangeEnd: [UInt8](end.utf8))
            #expect(change(.grantPermission(permission, role: bytes)) == nil)
        }
    }
}

private func bytes(_ put: PutRequest) -> [UInt8] {
    var bytes: [UInt8] = []
    put.encode(into: &bytes)
    return bytes
}

private func bytes(_ deletion: DeleteRangeRequest) -> [UInt8] {
    var bytes: [UInt8] = []
    deletion.encode(into: &bytes)
    return bytes
}

private func bytes(_ txn: TxnRequest) -> [UInt8] {
    var bytes: [UInt8] = []
    txn.encode(into: &bytes)
    return bytes
}

@Suite("Users and roles")
struct UserTests {
    // MARK: Changing users and roles

    @Test("each change to users and roles succeeds or fails as in etcd")
    func changes() {
        let member = Member()
        let (alice, reader) = ([UInt8]("alice".utf8), [UInt8]("reader".utf8))
        #expect(member.change(.enable) == .rootUserNotExist)
        #expect(member.change(.addUser([], passwordHash: [1])) == .userNameEmpty)
        #expect(member.change(.addUser(AuthState.root, passwordHash: [1])) == nil)
        #expect(member.change(.addUser(AuthState.root, passwordHash: [1])) == .userExists)
        #expect(member.change(.enable) == .rootRoleNotGranted)
        #expect(member.change(.grantRole(AuthState.root, user: AuthState.root)) == nil)
        #expect(member.change(.grantRole(reader, user: AuthState.root)) == .roleNotFound)
        #expect(member.change(.grantRole(reader, user: alice)) == .userNotFound)
        #expect(member.change(.addRole([])) == .roleNameEmpty)
        #expect(member.change(.addRole(reader)) == nil)
        #expect(member.change(.addRole(reader)) == .roleExists)
        #expect(member.change(.addUser(alice, passwordHash: nil)) == nil)
        #expect(member.change(.revokeRole(reader, user: alice)) == .roleNotGranted)
        #expect(member.change(.grantRole(reader, user: alice)) == nil)
        let revision = member.store.auth.revision
        #expect(member.change(.grantRole(reader, user: alice)) == nil)
        #expect(member.store.auth.revision == revision, "nothing changed")
        let permission = Permission(.read, key: [1], rangeEnd: [2])
        #expect(member.change(.grantPermission(permission, role: alice)) == .roleNotFound)
        for (key, end) in [([], [1]), ([2], [1]), ([1], [1])] as [([UInt8], [UInt8])] {
            let invalid = Permission(.read, key: key, rangeEnd: end)
            #expect(
                member.change(.grantPermission(invalid, role: reader)) == .invalidAuthManagement)
        }
        #expect(member.change(.grantPermission(permission, role: reader)) == nil)
        #expect(
            member.change(.revokePermission(key: [1], rangeEnd: [3], role: reader))
                == .permissionNotGranted)
        #expect(member.change(.revokePermission(key: [1], rangeEnd: [2], role: reader)) == nil)
        #expect(member.change(.enable) == nil)
        #expect(member.change(.deleteUser(AuthState.root)) == .invalidAuthManagement)
        #expect(
            member.change(.revokeRole(AuthState.root, user: AuthState.root))
                == .invalidAuthManagement)
        #expect(member.change(.deleteRole(reader)) == nil)
        #expect(member.store.auth.user(alice)?.roles == [])
        #expect(member.change(.deleteUser(alice)) == nil)
        #expect(member.change(.deleteUser(alice)) == .userNotFound)
        #expect(member.change(.disable) == nil)
        #expect(member.change(.deleteUser(AuthState.root)) == nil)
    }

    @Test("an auth entry round-trips, and truncated or extended ones are rejected")
    func coding() {
        let secret = Array(repeating: UInt8(9), count: AuthState.tokenSecretBytes)
        let permission = Permission(.readWrite, key: [1], rangeEnd: [0])
        let changes: [AuthChange] = [
            .enable, .disable, .addUser([1], passwordHash: nil), .addUser([1], passwordHash: [2]),
            .deleteUser([1]), .changePassword([1], hash: [2]), .grantRole([1], user: [2]),
            .revokeRole([1], user: [2]), .addRole([1]), .deleteRole([1]),
            .grantPermission(permission, role: [3]),
            .revokePermission(key: [1], rangeEnd: [], role: [3]),
        ]
        for change in changes {
            let entry = AuthEntry(change, tokenSecret: secret)
            let bytes = entry.encode()
            #expect(AuthEntry.decode(bytes[...]) == entry)
            for count in bytes.indices { #expect(AuthEntry.decode(bytes[..<count]) == nil) }
            #expect(AuthEntry.decode((bytes + [0])[...]) == nil)
        }
    }

    @Test("users and roles are part of snapshots and of the state hash")
    func snapshot() throws {
        let member = Member()
        var hashes: Set<UInt64> = [member.store.stateHash]
        member.enableAuth()
        #expect(hashes.insert(member.store.stateHash).inserted)
        member.addUser("alice", (.read, "a", "b"), (.write, "b", "\0"))
        #expect(hashes.insert(member.store.stateHash).inserted)
        #expect(member.change(.addUser([1], passwordHash: nil)) == nil)
        let bytes = member.snapshot()
        let copy = Member(try decodeSnapshot(bytes))
        #expect(copy.snapshot() == bytes)
        let isEnabled = copy.store.isAuthEnabled
        #expect(isEnabled)
        #expect(copy.store.auth.tokenSecret == member.store.auth.tokenSecret)
        #expect(copy.store.auth.user([1])?.passwordHash == nil)
        #expect(copy.change(.addRole([1]), by: "alice") == .permissionDenied)
    }

    // MARK: Authorization

    @Test("with authentication enabled, a write needs a user with the matching permission")
    func writes() {
        let member = Member()
        member.enableAuth()
        member.addUser("alice", (.readWrite, "a", "b"), (.write, "w", ""), (.read, "r", ""))
        func put(_ key: String, _ prevKV: Bool = false, by user: String = "alice") -> EtcdError? {
            member.apply(.put, bytes(putRequest(key, "v", prevKV: prevKV)), by: user).error
        }
        #expect(put("a1") == nil)
        #expect(put("b") == .permissionDenied)
        #expect(put("r") == .permissionDenied)
        #expect(put("w") == nil)
        #expect(put("w", true) == .permissionDenied, "prev_kv needs read permission")
        #expect(put("a1", by: "") == .invalidAuthToken, "an invalid token")
        #expect(put("a1", by: "bob") == .invalidAuthToken)
        #expect(put("zzz", by: "root") == nil)
        let anonymous = member.apply(.put, bytes(putRequest("a", "v")), by: "", authRevision: 0)
        #expect(anonymous.error == .userNameEmpty)
        let deletion = bytes(deleteRequest("a", end: "b", prevKV: true))
        #expect(member.apply(.deleteRange, deletion, by: "alice").error == nil)
        let wider = bytes(deleteRequest("a", end: "c"))
        #expect(member.apply(.deleteRange, wider, by: "alice").error == .permissionDenied)
        #expect(member.change(.addRole([1]), by: "alice") == .permissionDenied)
        var request = CompactionRequest()
        request.revision = 2
        var compaction: [UInt8] = []
        request.encode(into: &compaction)
        #expect(member.apply(.compact, compaction, by: "alice").error == .permissionDenied)
        #expect(member.apply(.compact, compaction, by: "root").error == nil)
    }

    @Test("a transaction needs the permissions for both branches, whichever runs")
    func transactions() {
        let member = Member()
        member.enableAuth()
        member.addUser("alice", (.readWrite, "a", "b"), (.write, "w", ""))
        func run(_ txn: TxnRequest) -> EtcdError? {
            member.apply(.txn, bytes(txn), by: "alice").error
        }
        let fine = RequestOperation.put(putRequest("a", "v"))
        let forbidden: [RequestOperation] = [
            .put(putRequest("b", "v")), .range(rangeRequest("b")), .deleteRange(deleteRequest("b")),
            .put(putRequest("w", "v", prevKV: true)),
            .deleteRange(deleteRequest("w", prevKV: true)),
        ]
        #expect(run(txnRequest([compare("a", .version, .equal, .version(0))], then: [fine])) == nil)
        #expect(
            run(txnRequest([compare("w", .version, .equal, .version(0))], then: [fine]))
                == .permissionDenied)
        for operation in forbidden {
            let nested = RequestOperation.txn(txnRequest(else: [operation]))
            for operation in [operation, nested] {
                #expect(run(txnRequest(then: [operation])) == .permissionDenied)
                #expect(run(txnRequest(then: [fine], else: [operation])) == .permissionDenied)
            }
        }
    }

    @Test("revoking a lease or attaching a key to it needs write permission for all its keys")
    func leases() {
        let member = Member()
        member.grant(1)
        member.grant(2)
        member.enableAuth()
        member.addUser("alice", (.readWrite, "a", "b"), (.readWrite, "b", "c"))
        func put(_ key: String, _ lease: Int64, by user: String) -> EtcdError? {
            member.apply(.put, bytes(putRequest(key, "v", lease: lease)), by: user).error
        }
        func revoke(_ lease: Int64) -> EtcdError? {
            var request: [UInt8] = []
            var message = LeaseRevokeRequest()
            message.id = lease
            message.encode(into: &request)
            return member.apply(.leaseRevoke, request, by: "alice").error
        }
        for key in ["a1", "a2", "b1"] { #expect(put(key, 1, by: "alice") == nil) }
        #expect(put("x", 2, by: "root") == nil)
        #expect(put("a3", 2, by: "alice") == .permissionDenied)
        let txn = txnRequest(then: [.put(putRequest("a3", "v", lease: 2))])
        #expect(member.apply(.txn, bytes(txn), by: "alice").error == .permissionDenied)
        #expect(revoke(2) == .permissionDenied)
        #expect(revoke(1) == nil)
        #expect(member.store.lease(1) == nil && member.store.lease(2) != nil)
    }

    @Test("changing a password or recreating a user invalidates earlier tokens")
    func proofs() {
        let member = Member()
        member.enableAuth()
        member.addUser("alice", (.readWrite, "a", ""))
        let proven = member.store.auth.revision
        func put() -> EtcdError? {
            member.apply(.put, bytes(putRequest("a", "v")), by: "alice", authRevision: proven).error
        }
        member.addUser("bob")
        #expect(put() == nil, "adding another user does not invalidate the token")
        let alice = [UInt8]("alice".utf8)
        #expect(member.change(.changePassword(alice, hash: [2])) == nil)
        #expect(put() == .invalidAuthToken)
        #expect(member.change(.deleteUser(alice)) == nil)
        #expect(put() == .invalidAuthToken)
        #expect(member.change(.addUser(alice, passwordHash: [1])) == nil)
        #expect(put() == .invalidAuthToken)
    }

    @Test("internal entries need no user")
    func ownEntries() {
        let member = Member()
        member.grant(1)
        member.enableAuth()
        let expiry = LeaseExpiry(term: 1, ids: [1])
        #expect(member.apply(.leaseExpiry, expiry.encode()).error == nil)
        #expect(member.store.lease(1) == nil)
    }

    // MARK: Ranges against a naive model

    /// All keys of up to three bytes over an alphabet of two.
    private static let keys: [[UInt8]] = {
        var keys: [[UInt8]] = [[]]
        for _ in 0..<3 { keys += keys.flatMap { key in [1, 2].map { key + [$0] } } }
        return Array(Set(keys)).filter { !$0.isEmpty }.sorted { $0.lexicographicallyPrecedes($1) }
    }()

    private static func holds(_ key: [UInt8], _ start: [UInt8], _ end: [UInt8]) -> Bool {
        if end.isEmpty { return key == start }
        return !key.lexicographicallyPrecedes(start)
            && (end == [0] || key.lexicographicallyPrecedes(end))
    }

    @Test(
        "a range is allowed if each of its keys is granted by some role",
        arguments: 0..<200)
    func ranges(seed: Int) throws {
        var random = Seeded(seed: UInt64(seed))
        func bound() -> [UInt8] { Self.keys[random.below(Self.keys.count)] }
        func end() -> [UInt8] {
            switch random.below(4) {
            case 0: []
            case 1: [0]
            default: bound()
            }
        }
        let member = Member()
        member.enableAuth()
        member.addUser("alice")
        var grants: [[UInt8]: [Permission]] = [:]
        for number in 0..<random.below(8) {
            let role = [UInt8("r\(number % 3)".utf8.last!)]
            _ = member.change(.addRole(role))
            _ = member.change(.grantRole(role, user: [UInt8]("alice".utf8)))
            let access: Permission.Access = [.read, .write, .readWrite][random.below(3)]
            let permission = Permission(access, key: bound(), rangeEnd: end())
            if member.change(.grantPermission(permission, role: role)) == nil {
                grants[role, default: []].removeAll {
                    $0.key == permission.key && $0.rangeEnd == permission.rangeEnd
                }
                grants[role, default: []].append(permission)
            }
        }
        let granted = grants.values.flatMap(\.self)
        // Add each key's successor, so that every gap between two grants contains a key.
        let successors: [[UInt8]] = [0, 3].flatMap { (last: UInt8) in Self.keys.map { $0 + [last] }
        }
        let all: [[UInt8]] = Self.keys + successors + [[3]]
        let permissions = try #require(try member.store.permissions(of: member.principal("alice")))
        for access in [Permission.Access.read, .write] {
            let allowed = all.filter { key in
                granted.contains {
                    ($0.access == access || $0.access == .readWrite)
                        && Self.holds(key, $0.key, $0.rangeEnd)
                }
            }
            for start in Self.keys {
                for end in Self.keys + [[], [0]] {
                    let range = KeyRange(key: start[...], rangeEnd: end[...])
                    guard !range.isEmpty else { continue }
                    let wanted = all.filter { Self.holds($0, start, end) }
                    let expected = wanted.allSatisfy(allowed.contains)
                    #expect(
                        permissions.allow(access, range) == expected,
                        "\(start)..<\(end) with \(granted)")
                }
            }
        }
    }
}
