import EtcdWire
import KVCore
import MartletRaftCore
import MartletTestSupport
import Testing

@testable import MartletReplica

extension TestCluster {
    static let root = Principal(name: AuthState.root, authRevision: .max)

    func run(
        _ change: AuthChange, on position: Int = 0, microseconds: Microseconds = 100_000
    ) throws {
        let secret = [UInt8](repeating: 7, count: AuthState.tokenSecretBytes)
        let caller = principal
        principal = Self.root
        defer { principal = caller }
        let call = call(
            .auth(.change), AuthEntry(change, tokenSecret: secret).encode(), on: position)
        run(microseconds: microseconds)
        _ = try responses[call]?.get()
    }

    /// Enables authentication with the users root and alice. Alice may read and write the keys with
    /// the prefix `a`.
    func enableAuth() throws {
        let (alice, root) = ([UInt8]("alice".utf8), AuthState.root)
        let permission = Permission(
            .readWrite, key: [UInt8(ascii: "a")], rangeEnd: [UInt8(ascii: "b")])
        for change: AuthChange in [
            .addUser(root, passwordHash: [1]), .grantRole(root, user: root),
            .addUser(alice, passwordHash: [1]), .addRole(alice), .grantRole(alice, user: alice),
            .grantPermission(permission, role: alice), .enable,
        ] { try run(change) }
    }

    static let alice = Principal(name: [UInt8]("alice".utf8), authRevision: 100)

    func error(_ request: RequestID) -> EtcdError? {
        guard case .failure(let failure)? = responses[request] else { return nil }
        return failure.error
    }
}

@Suite("Users")
struct UserTests {
    private func cluster(seed: UInt64) throws -> (TestCluster, leader: Int, follower: Int) {
        let cluster = try TestCluster(size: 3, seed: seed)
        cluster.run(microseconds: 3_000_000)
        _ = cluster.put("a", "1", on: 0)
        _ = cluster.put("x", "2", on: 0)
        try cluster.enableAuth()
        // Followers learn of the commit with the next heartbeat.
        cluster.run(microseconds: 200_000)
        let leader = try #require(cluster.leaderPosition)
        return (cluster, leader, (leader + 1) % 3)
    }

    @Test("a write that is validated again keeps its caller")
    func revalidatedCaller() throws {
        for caller in [nil, .invalidToken, TestCluster.alice] as [Principal?] {
            let entry = Envelope.encode(
                kind: .put, origin: Origin(member: 1, boot: 1, sequence: 1),
                authRevision: caller?.authRevision ?? 0, user: caller?.name[...] ?? [], body: [])
            let request = try #require(
                ClientRequest(revalidating: Envelope(decoding: entry), id: 1))
            #expect(request.principal == caller)
        }
    }

    @Test("a validated write that lacks only an indirect permission is denied, not retried")
    func indirectDenialUnderRule() throws {
        let cluster = try TestCluster(size: 1, seed: 1) {
            $0.valueChecks = ValueChecks(applies: { _ in true }, revision: { 0 })
        }
        cluster.run(microseconds: 3_000_000)
        let lease = try cluster.grant(seconds: 60, on: 0)
        var put = PutRequest()
        put.key = Array("x".utf8)[...]
        var (transaction, will): ([UInt8], [UInt8]) = ([], [])
        TxnRequest(put).encode(into: &transaction)
        WireWriter.appendInt64(1, lease, to: &will)
        WireWriter.appendPresentBytes(2, transaction[...], to: &will)
        let setup = [
            cluster.call(.extensionRequest(.will), will, on: 0),
            cluster.put("martlet/rules/a", "json", on: 0),
        ]
        cluster.run(microseconds: 100_000)
        try #require(setup.allSatisfy(cluster.succeeded))
        try cluster.enableAuth()
        cluster.principal = TestCluster.alice
        let denied = cluster.put("a1", "1", lease: lease, on: 0)
        cluster.run(microseconds: 100_000)
        #expect(cluster.error(denied) == .permissionDenied)
    }

    @Test("staged values are protected before every member is upgraded", arguments: [UInt32(4), 5])
    func stagedValues(version: UInt32) throws {
        let cluster = try TestCluster(size: 3, seed: 3) { $0.clusterVersion = version }
        cluster.run(microseconds: 3_000_000)
        let staged = "martlet/rollouts/values/"
        for key in ["a", "x"] { _ = cluster.put(staged + key, "1", on: 0) }
        try cluster.enableAuth()
        let reserved = Permission(.readWrite, key: Array("m".utf8), rangeEnd: Array("n".utf8))
        try cluster.run(.grantPermission(reserved, role: TestCluster.alice.name))
        cluster.principal = TestCluster.alice
        let reads = ["a", "x"].map { cluster.get(staged + $0, on: 0) }
        let writes = ["a", "x"].map { cluster.put(staged + $0, "1", on: 0) }
        cluster.run(microseconds: 100_000)
        #expect(
            try reads.map { TestCluster.value(in: try cluster.responses[$0]!.get()) } == ["1", nil])
        #expect(writes.map(cluster.error) == [nil, .permissionDenied])
    }

    @Test("every member enforces each user's permissions and rejects unauthenticated clients")
    func reads() throws {
        let (cluster, leader, follower) = try cluster(seed: 21)
        for position in [leader, follower] {
            for (principal, own, foreign) in [
                (TestCluster.root, nil, nil), (TestCluster.alice, nil, .permissionDenied),
                (nil, .userNameEmpty, .userNameEmpty),
                (.invalidToken, .invalidAuthToken, .invalidAuthToken),
                (Principal(name: [1], authRevision: 100), .invalidAuthToken, .invalidAuthToken),
            ] as [(Principal?, EtcdError?, EtcdError?)] {
                cluster.principal = principal
                let calls = [
                    (cluster.get("a", on: position), own),
                    (cluster.get("x", on: position), foreign),
                    (cluster.put("a", "3", on: position), own),
                    (cluster.put("x", "3", on: position), foreign),
                ]
                cluster.run(microseconds: 200_000)
                for (call, error) in calls {
                    #expect(cluster.responses[call] != nil)
                    #expect(cluster.error(call) == error)
                }
            }
        }
    }

    @Test("an anonymous client cannot append to the log")
    func anonymous() throws {
        let (cluster, leader, follower) = try cluster(seed: 22)
        let last = cluster.nodes[leader].status?.lastIndex
        for position in [leader, follower] {
            let put = cluster.put("a", "3", on: position)
            cluster.run(microseconds: 100_000)
            #expect(cluster.error(put) == .userNameEmpty)
        }
        #expect(cluster.nodes[leader].status?.lastIndex == last)
    }

    @Test("a watch is rejected without read permission, and cancelled when it is revoked")
    func watches() throws {
        let (cluster, _, follower) = try cluster(seed: 23)
        cluster.principal = TestCluster.root
        cluster.watch("a", stream: 1, on: follower)
        cluster.principal = TestCluster.alice
        cluster.watch("a", stream: 2, on: follower)
        cluster.run(microseconds: 100_000)
        #expect(cluster.watchMessages[1]?.count == 1)
        let rejection = try #require(cluster.watchMessages[2]?.first)
        #expect(String(decoding: rejection, as: UTF8.self).contains("permission denied"))
        let everything = Permission(.read, key: [0], rangeEnd: [0])
        let alice = TestCluster.alice.name
        try cluster.run(.grantPermission(everything, role: alice))
        cluster.watch("a", stream: 3, on: follower)
        cluster.run(microseconds: 100_000)
        _ = cluster.put("a", "seen", on: follower)
        cluster.run(microseconds: 100_000)
        try cluster.run(.revokePermission(key: [0], rangeEnd: [0], role: alice))
        _ = cluster.put("a", "unseen", on: follower)
        cluster.run(microseconds: 100_000)
        #expect(cluster.watchedKeys(3) == ["a"])
        let end = try #require(cluster.watchMessages[3]?.last)
        #expect(String(decoding: end, as: UTF8.self).contains("permission denied"))
        #expect(cluster.watchedKeys(1) == ["a", "a"])
    }

    @Test("the watches of a stream get their responses in request order")
    func watchOrder() throws {
        let (cluster, _, follower) = try cluster(seed: 28)
        cluster.principal = TestCluster.alice
        // The first and third are denied locally and need a read round. The others do not.
        for key in ["x", "a", "y", "a"] { cluster.watch(key, to: [], stream: 9, on: follower) }
        cluster.run(microseconds: 200_000)
        let answers = try #require(cluster.watchMessages[9]).map {
            String(decoding: $0, as: UTF8.self).contains("permission denied")
        }
        #expect(answers == [true, false, true, false])
    }

    @Test("a lagging member checks a denial again after a read round")
    func behind() throws {
        let (cluster, leader, follower) = try cluster(seed: 24)
        // The follower does not receive the new permission.
        cluster.cut.insert([leader, follower])
        let permission = Permission(.read, key: [UInt8(ascii: "x")])
        try cluster.run(.grantPermission(permission, role: TestCluster.alice.name), on: leader)
        cluster.principal = TestCluster.alice
        var request = RangeRequest()
        request.key = [UInt8(ascii: "x")]
        request.serializable = true
        var body: [UInt8] = []
        request.encode(into: &body)
        let read = cluster.call(.range, body, on: follower)
        cluster.watch("x", stream: 5, on: follower)
        #expect(cluster.responses[read] == nil)
        cluster.cut.removeAll()
        cluster.run(microseconds: 3_000_000)
        #expect(TestCluster.value(in: try #require(try cluster.responses[read]?.get())) == "2")
    }

    @Test("every member enforces the permissions for lease requests")
    func leases() throws {
        let (cluster, leader, follower) = try cluster(seed: 25)
        cluster.principal = TestCluster.root
        let lease = try cluster.grant(seconds: 60, on: 0)
        _ = cluster.put("x", "bound", lease: lease, on: 0)
        cluster.run(microseconds: 100_000)
        for position in [leader, follower] {
            for (principal, error) in [
                (TestCluster.root, nil), (TestCluster.alice, .permissionDenied),
                (nil, .userNameEmpty),
            ] as [(Principal?, EtcdError?)] {
                cluster.principal = principal
                let renewal = cluster.leaseCall(.leaseKeepAlive, lease, on: position)
                let revocation =
                    error == nil ? nil : cluster.leaseCall(.leaseRevoke, lease, on: position)
                let list = cluster.call(.leaseLeases, [], on: position)
                cluster.run(microseconds: 200_000)
                for call in [renewal, revocation, list].compactMap(\.self) {
                    #expect(cluster.responses[call] != nil)
                    #expect(cluster.error(call) == error)
                }
            }
        }
    }

    @Test(
        "a permitted renewal is denied after a new key, a new will or a lost role", arguments: 0..<3
    )
    func repeatedRenewal(change: Int) throws {
        let (cluster, leader, _) = try cluster(seed: 25)
        cluster.principal = TestCluster.root
        let lease = try cluster.grant(seconds: 60, on: leader)
        _ = cluster.put("a", "", lease: lease, on: leader)
        func renewal() -> RequestID {
            cluster.run(microseconds: 100_000)
            cluster.principal = TestCluster.alice
            let request = cluster.leaseCall(.leaseKeepAlive, lease, on: leader)
            cluster.principal = TestCluster.root
            cluster.run(microseconds: 100_000)
            return request
        }
        #expect(cluster.succeeded(renewal()) && cluster.succeeded(renewal()))
        switch change {
        case 0: _ = cluster.put("x", "", lease: lease, on: leader)
        case 1:
            var (put, will) = (PutRequest(), TxnRequest())
            put.key = [UInt8(ascii: "x")]
            will.success = [.put(put)]
            var body: [UInt8] = []
            WireWriter.appendInt64(1, lease, to: &body)
            let open = WireWriter.beginMessage(2, to: &body)
            will.encode(into: &body)
            WireWriter.endMessage(open, to: &body)
            _ = cluster.call(.extensionRequest(.will), body, on: leader)
        default: try cluster.run(.deleteRole(TestCluster.alice.name))
        }
        #expect(cluster.error(renewal()) == .permissionDenied)
    }

    @Test("forwarded renewals share a read round, with and without a user")
    func batchedRenewals() {
        for principal in [nil, TestCluster.alice] {
            let renewal = PeerMessage.LeaseRequest(
                context: 1, purpose: .renew, lease: 1, principal: principal)
            #expect(PeerCodec.isAboutLease(PeerCodec.encode(.leaseRequest(renewal))))
        }
    }

    @Test(
        "a follower that has applied no user yet does not forward a stranger's membership request")
    func membershipAtLaggingFollower() throws {
        let cluster = try TestCluster(size: 3, seed: 27)
        cluster.run(microseconds: 3_000_000)
        let leader = try #require(cluster.leaderPosition)
        let follower = (leader + 1) % 3
        cluster.cut = [[leader, follower]]
        let root = AuthState.root
        for change: AuthChange in [
            .addUser(root, passwordHash: [1]), .grantRole(root, user: root), .enable,
        ] { try cluster.run(change, on: leader, microseconds: 40_000) }
        let call = cluster.call(.member(.remove), [8, UInt8(follower + 1)], on: follower)
        cluster.cut = []
        cluster.run(microseconds: 3_000_000)
        #expect(cluster.error(call) == .userNameEmpty)
        #expect(cluster.nodes[leader].status?.members.count == 3)
    }

    @Test("only root may change members, request hashes or move the leader")
    func maintenance() throws {
        let (cluster, leader, _) = try cluster(seed: 26)
        for (principal, error) in [
            (TestCluster.alice, .permissionDenied), (nil, .userNameEmpty),
        ] as [(Principal?, EtcdError?)] {
            cluster.principal = principal
            let calls = [
                cluster.call(.hashKV, [], on: leader),
                cluster.call(.moveLeader, [8, 1], on: leader),
                cluster.call(.member(.remove), [8, 1], on: leader),
                cluster.call(.changeMembership, [], on: leader),
                cluster.call(
                    .alarm, AlarmRequest(action: .activate, member: 1, kind: .corrupt).encode(),
                    on: leader),
                cluster.call(.auth(.users), [], on: leader),
            ]
            cluster.run(microseconds: 200_000)
            for call in calls { #expect(cluster.error(call) == error) }
        }
        #expect(cluster.leaderPosition == leader)
    }
}
