import EtcdWire
import Testing

@testable import KVCore

@Suite("Permissions of rollouts and last wills")
struct IndirectPermissionTests {
    private static let (all, end) = ("martlet/rollouts/", "martlet/rollouts0")
    private static let secret = all + "values/bob/secret"
    private static let refusal = all + "refusals/bob//web-1"
    private static let everything = rangeRequest(all, end: end)

    /// Bob's rollout has revision 2 and a failure report from web-1; Alice's has revision 3.
    private func member(version: UInt32 = ClusterVersionRecord.newestVersion) -> Member {
        let member = Member()
        member.apply(
            .clusterVersion,
            ClusterVersionRecord(clusterVersion: version, quotaBytes: 1 << 30).encode())
        for key in ["to/bob/", "to/alice/"] { member.put(Self.all + key) }
        member.put("martlet/history/" + Self.all, "50")
        member.put(Self.all + "values/alice/a")
        for lease: Int64 in [1, 2] { member.grant(lease) }
        member.put(Self.secret, lease: 1)
        member.put(Self.refusal, #"{"rollout":2}"#)
        member.enableAuth()
        let rollouts = (Permission.Access.readWrite, Self.all, Self.end)
        for name in ["alice", "bob"] {
            member.addUser(name, (.readWrite, name + "/", name + "0"), rollouts)
        }
        member.addUser("web", (.read, "bob/secret", ""), rollouts)
        return member
    }

    private typealias Entry = (kind: EntryKind, body: [UInt8])

    private static func put(_ key: String, _ value: String = "", lease: Int64 = 0) -> Entry {
        (.put, encoded(putRequest(key, value, lease: lease).encode))
    }

    private static func delete(_ key: String, end: String = "") -> Entry {
        (.deleteRange, encoded(deleteRequest(key, end: end).encode))
    }

    private static func onLease(_ kind: EntryKind, _ lease: Int64, _ put: PutRequest? = nil)
        -> Entry
    {
        var body: [UInt8] = []
        WireWriter.appendInt64(1, lease, to: &body)
        if let put { WireWriter.appendBytes(2, encoded(TxnRequest(put).encode)[...], to: &body) }
        return (kind, body)
    }

    private static let writes: [(entry: Entry, allowed: [String])] = [
        (put(secret), ["bob"]),
        (delete(secret), ["bob"]),
        (delete(all + "values/bob/", end: all + "values/bob0"), ["bob"]),
        (delete(all, end: end), []),
        (put(all + "to/bob/"), ["bob"]),
        (put(all + "to/"), []),
        (delete(all + "to/bob/"), ["bob"]),
        (delete(all + "to/alice/", end: all + "to/c"), []),
        (delete(refusal), ["bob"]),
        (delete(all + "refusals/bob//", end: all + "refusals/bob/0"), ["bob"]),
        (put(refusal, #"{"rollout":2}"#), ["bob", "web"]),
        (put(refusal, #"{"rollout":1}"#), ["bob"]),
        (put(refusal, #"{"rollout":2}"#, lease: 2), ["bob"]),
        (put(all + "refusals/bob//x", #"{"rollout":1}"#), ["bob", "web"]),
        (put(all + "refusals/other//x", #"{"rollout":3,"rollout":2}"#), ["bob", "web"]),
        (put(all + "refusals/other//x", #"{"rollout":99}"#), []),
        (put(all + "refusals/other//x", #"{"rollout":2.0}"#), []),
        (put(all + "refusals/ended//x", #"{"rollout":1}"#), ["alice", "bob", "web"]),
        (onLease(.leaseRevoke, 1), ["bob"]),
        (onLease(.will, 2, putRequest(secret, "")), ["bob"]),
        (onLease(.confirmedCommit, 2, putRequest(refusal, #"{"rollout":2}"#)), ["bob"]),
        (
            (
                .txn,
                encoded(
                    txnRequest(else: [
                        .txn(txnRequest([compare(secret, .value, .equal, .value("v".raw))]))
                    ]).encode)
            ),
            ["bob", "web"]
        ),
    ]

    @Test(
        "indirect permissions are checked in apply from cluster version 5, else before proposing",
        arguments: writes.indices)
    func write(index: Int) {
        let ((kind, body), allowed) = Self.writes[index]
        for user in ["alice", "bob", "web", "root"] {
            let isAllowed = user == "root" || allowed.contains(user)
            #expect(
                member().apply(kind, body, by: user).error == (isAllowed ? nil : .permissionDenied),
                "\(user)")
            let old = member(version: 4)
            let check: Void? = try? old.store.checkIndirect(
                kind, body[...], by: old.principal(user))
            #expect((check != nil) == isAllowed, "\(user)")
            #expect(old.apply(kind, body, by: user).error == nil, "old entries replay as before")
        }
    }

    @Test("only a user who may change a staged key can list or renew its lease")
    func lease() {
        let member = member()
        for user in ["bob", "alice", "bob"] {
            let caller = member.principal(user)
            let listed: Void? = try? member.store.check(.read, lease: 1, by: caller)
            let renewed: Void? = try? member.store.checkRenewal(of: 1, by: caller)
            #expect([listed != nil, renewed != nil] == [user == "bob", user == "bob"])
        }
    }

    @Test(
        "a status can be written only for a range that the user may read",
        arguments: [
            ("bob/", ["bob"]), ("bob/secret", ["bob", "web"]), ("", []), ("b", []),
            ("bob/secret (Consul key)", ["bob", "web"]), ("b (alice/)", []), ("alice/", ["alice"]),
        ] as [(String, [String])])
    func status(range: String, allowed: [String]) {
        let member = member()
        let statuses = Permission(
            .write, key: Array("martlet/instances/".utf8),
            rangeEnd: Array("martlet/instances0".utf8))
        let put = putRequest("martlet/instances/name/" + range, "{}")
        let nested = txnRequest(else: [.txn(TxnRequest(put))])
        let entries: [Entry] = [
            (.put, encoded(put.encode)), (.txn, encoded(nested.encode)),
            Self.onLease(.will, 2, put),
            Self.onLease(.confirmedCommit, 2, put),
        ]
        for user in ["alice", "bob", "web"] {
            #expect(member.change(.grantPermission(statuses, role: Array(user.utf8))) == nil)
            for (kind, body) in entries {
                let check: Void? = try? member.store.checkStatusWrites(
                    kind, body[...], by: member.principal(user))
                #expect((check != nil) == allowed.contains(user), "\(user), \(kind)")
            }
        }
    }

    @Test("only root and its holders may read a role")
    func role() {
        let member = member()
        let readers = ["alice", "bob", "root"].filter {
            (try? member.store.checkQuery(aboutRole: Array("bob".utf8), by: member.principal($0)))
                != nil
        }
        #expect(readers == ["bob", "root"])
    }

    @Test("users cannot be changed before every member supports them")
    func earlyUsers() {
        let member = Member()
        let entry = AuthEntry(
            .addRole([1]), tokenSecret: [UInt8](repeating: 7, count: AuthState.tokenSecretBytes))
        #expect(member.apply(.auth, entry.encode()).error == .notCapable)
    }

    @Test(
        "every read omits the staged values of keys that the user may not read",
        arguments: ["alice", "bob"])
    func read(user: String) throws {
        let member = member()
        let (caller, header) = (member.principal(user), ResponseHeader())
        var responses: [[UInt8]] = []
        var limited = Self.everything
        limited.limit = 4
        let range = try #require(try member.store.range(limited, within: .unbounded, by: caller))
        #expect(range.count == 4 && !range.more)
        responses.append(encoded { range.encodeResponse(header, into: &$0) })
        let view = member.store.takeView()
        responses.append(
            try member.store.largeRange(limited, header: header, by: caller).encodeAll(on: view))
        let txn = txnRequest(then: [.range(Self.everything)])
        let deferred = try member.store.read(
            txn, maximumOperations: 9, within: .nothing, by: caller)
        responses.append(try #require(deferred.largeResponse(header)).encodeAll(on: view))
        responses.append(
            encoded {
                _ = member.apply(.txn, encoded(txn.encode), by: user).encodeResponse(
                    header, into: &$0)
            })
        let history = try HistoryRequest(decoding: encoded(Self.everything.encode)[...])
        responses.append(
            try member.store.historyResponse(history, header: header, now: 0, by: caller))

        var hub = WatchHub(revision: member.store.revision)
        var (watch, deliveries) = (WatchCreateRequest(), [WatchDelivery]())
        (watch.key, watch.rangeEnd, watch.startRevision) = (Self.all.raw, Self.end.raw, 1)
        _ = hub.create(stream: 1, watch, by: caller, store: member.store, into: &deliveries)
        _ = hub.catchUp(store: member.store, maxBytes: 1 << 20, into: &deliveries)
        responses.append(
            deliveries.flatMap { $0.encode(header, headBytes: 100).bytes })
        for (index, response) in responses.enumerated() {
            let text = String(decoding: response, as: UTF8.self)
            #expect(text.contains("values/bob/") == (user == "bob"), "\(index)")
            #expect(text.contains("values/alice/") == (user == "alice"), "\(index)")
        }

        // A permission change also affects a running watch.
        member.change(
            .revokePermission(
                key: Array("bob/".utf8), rangeEnd: Array("bob0".utf8), role: Array("bob".utf8)))
        deliveries = []
        hub.cancelUnauthorized(by: member.store, into: &deliveries)
        #expect(member.apply(.put, Self.put(Self.secret).body, by: "root").error == nil)
        hub.publish(changesOf: member.store, into: &deliveries)
        #expect(deliveries.isEmpty)
    }

    @Test("a replay that stopped within a revision respects a later permission change")
    func suspendedReplay() {
        let member = member()
        let puts = [Self.secret, Self.all + "x"].map { RequestOperation.put(putRequest($0, "")) }
        #expect(member.apply(.txn, encoded(txnRequest(then: puts).encode), by: "root").error == nil)
        var workLimits = WatchWorkLimits()
        workLimits.changes = 1
        var hub = WatchHub(revision: member.store.revision, limits: workLimits)
        var (watch, deliveries) = (WatchCreateRequest(), [WatchDelivery]())
        (watch.key, watch.rangeEnd) = (Self.all.raw, Self.end.raw)
        watch.startRevision = member.store.revision
        _ = hub.create(
            stream: 1, watch, by: member.principal("bob"), store: member.store, into: &deliveries)
        #expect(hub.catchUp(store: member.store, maxBytes: 1 << 20, into: &deliveries) == .more)
        member.change(
            .revokePermission(
                key: Array("bob/".utf8), rangeEnd: Array("bob0".utf8), role: Array("bob".utf8)))
        hub.cancelUnauthorized(by: member.store, into: &deliveries)
        while hub.catchUp(store: member.store, maxBytes: 1 << 20, into: &deliveries) == .more {}
        let text = deliveries.map(describe).joined()
        #expect(text.contains(Self.all + "x") && !text.contains(Self.secret))
    }

    @Test("no watcher catches up until a permission review has canceled all unauthorized watches")
    func reviewInSteps() {
        let member = member()
        #expect(member.apply(.put, Self.put("bob/a").body, by: "root").error == nil)
        var workLimits = WatchWorkLimits()
        workLimits.visits = 2
        var hub = WatchHub(revision: member.store.revision, limits: workLimits)
        var (watch, deliveries) = (WatchCreateRequest(), [WatchDelivery]())
        (watch.key, watch.startRevision) = ("bob/a".raw, 1)
        for (stream, user) in ["bob", "root", "bob", "bob", "bob"].enumerated() {
            _ = hub.create(
                stream: UInt64(stream), watch, by: member.principal(user), store: member.store,
                into: &deliveries)
        }
        member.change(
            .revokePermission(
                key: Array("bob/".utf8), rangeEnd: Array("bob0".utf8), role: Array("bob".utf8)))
        deliveries = []
        hub.closeStream(2)
        hub.cancelUnauthorized(by: member.store, into: &deliveries)
        while hub.catchUp(store: member.store, maxBytes: 1 << 20, into: &deliveries) == .more {
            hub.step(store: member.store, into: &deliveries)
        }
        #expect(deliveries.map(\.stream) == [4, 3, 0, 1])
        #expect(deliveries.map { describe($0).contains("canceled") } == [true, true, true, false])
        #expect(hub.watcherCount == 1)
    }

    @Test("a range that spans the rollout keys is denied only while other users' rollouts exist")
    func spanningRange() {
        let member = member()
        member.addUser("tail", (.readWrite, "k", "\0"))
        let (kind, body) = Self.delete("k", end: "\0")
        #expect(member.apply(kind, body, by: "tail").error == .permissionDenied)
        #expect(member.apply(kind, body, by: "root").error == nil)
        #expect(member.apply(kind, body, by: "tail").error == nil)
    }

    @Test("another user's key on the lease cannot block a confirmation, and stays attached")
    func confirmation() throws {
        let member = member()
        func error(_ entry: Entry, by user: String) -> EtcdError? {
            member.apply(entry.kind, entry.body, by: user).error
        }
        #expect(
            error(Self.onLease(.confirmedCommit, 2, putRequest("bob/limit", "2")), by: "bob") == nil
        )
        #expect(error(Self.put("alice/x", lease: 2), by: "alice") == .permissionDenied)
        #expect(error(Self.put("alice/x", lease: 2), by: "root") == nil)
        #expect(error(Self.onLease(.will, 2), by: "alice") == .permissionDenied)
        #expect(error(Self.onLease(.will, 2), by: "bob") == nil)
        #expect(try member.get("alice/x")?.lease == 2)
    }
}
