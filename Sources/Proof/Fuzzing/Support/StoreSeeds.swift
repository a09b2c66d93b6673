import EtcdMessages
import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletTestSupport

/// Valid entries and stores.
enum StoreSeeds {
    /// Entry bytes of each kind, in an order in which most of them succeed.
    static let entries: [[UInt8]] =
        [
            envelope(.noop, []),
            envelope(.memberAttributes, attributes.encode()),
            envelope(.put, RequestSeeds.encoded(RequestSeeds.put("key", "value"))),
            envelope(
                .leaseGrant,
                RequestSeeds.encoded(
                    Etcdserverpb_LeaseGrantRequest.with {
                        $0.ttl = 60
                        $0.id = 7
                    })),
            envelope(
                .put,
                RequestSeeds.encoded(
                    Etcdserverpb_PutRequest.with {
                        $0.key = .init("leased".utf8)
                        $0.value = .init("v".utf8)
                        $0.lease = 7
                    })),
            envelope(.txn, RequestSeeds.encoded(RequestSeeds.txn)),
            envelope(.txn, RequestSeeds.encoded(RequestSeeds.outer)),
            envelope(
                .leaseCheckpoint,
                LeaseCheckpoint(items: [
                    .init(id: 7, remainingSeconds: 20)
                ]).encode()),
            envelope(.deleteRange, RequestSeeds.encoded(RequestSeeds.deletion)),
            envelope(.put, RequestSeeds.encoded(RequestSeeds.put("key", "again"))),
            envelope(.put, RequestSeeds.encoded(RequestSeeds.put("zebra", "stripes"))),
            envelope(
                .compact,
                RequestSeeds.encoded(
                    Etcdserverpb_CompactionRequest.with {
                        $0.revision = 4
                    })),
            envelope(.put, RequestSeeds.encoded(RequestSeeds.put("key", "after"))),
            envelope(.leaseExpiry, LeaseExpiry(term: 1, ids: [7, 9]).encode()),
            envelope(
                .leaseRevoke,
                RequestSeeds.encoded(
                    Etcdserverpb_LeaseRevokeRequest.with {
                        $0.id = 7
                    })),
            envelope(.configuration, LogSeeds.membership.encode()),
            envelope(
                .memberReport,
                MemberReport(
                    directory: DirectoryRecord(member: 1, start: 77, heldIndex: 3), checkIndex: 2,
                    stateHash: 9, opensCheck: true
                ).encode()),
            envelope(
                .clusterVersion,
                ClusterVersionRecord(clusterVersion: 2, quotaBytes: 10_000).encode()),
            envelope(.alarm, AlarmRequest(action: .activate, member: 1, kind: .corrupt).encode()),
            Envelope.encode(
                kind: .put, origin: Origin(member: 1, boot: 1, sequence: 2),
                time: 1_700_000_000_000,
                extras: [1, 3, 0, 119, 104, 121],
                body: RequestSeeds.encoded(RequestSeeds.put("key", "timed"))),
            envelope(.alarm, AlarmRequest(action: .deactivate, member: 0, kind: nil).encode()),
            envelope(
                .clusterVersion,
                ClusterVersionRecord(clusterVersion: 3, quotaBytes: 10_000).encode()),
            change(.addUser(AuthState.root, passwordHash: [36, 50])),
            change(.grantRole(AuthState.root, user: AuthState.root)),
            change(.addRole([114])),
            change(.grantPermission(Permission(.read, key: [107], rangeEnd: [108]), role: [114])),
            change(.enable),
            Envelope.encode(
                kind: .put, origin: Origin(member: 1, boot: 1, sequence: 3), authRevision: 9,
                user: AuthState.root[...],
                body: RequestSeeds.encoded(RequestSeeds.put("key", "root's"))),
            change(.disable),
        ] + memory

    /// Entries for the change history, validation rules, confirmed commits and last wills.
    private static let memory: [[UInt8]] = [
        envelope(
            .clusterVersion, ClusterVersionRecord(clusterVersion: 4, quotaBytes: 10_000).encode()),
        envelope(
            .leaseGrant,
            RequestSeeds.encoded(
                Etcdserverpb_LeaseGrantRequest.with {
                    $0.ttl = 60
                    $0.id = 8
                })),
        Envelope.encode(
            kind: .put, origin: Origin(member: 1, boot: 1, sequence: 4), time: 1_800_000_000_000,
            extras: EntryExtras(reason: [119, 104, 121], address: [49]).encode()[...],
            body: RequestSeeds.encoded(RequestSeeds.put("key", "kept"))),
        envelope(.put, RequestSeeds.encoded(RequestSeeds.put("martlet/history/k", "3"))),
        envelope(.put, RequestSeeds.encoded(RequestSeeds.put("martlet/rules/zz", "{}"))),
        envelope(
            .confirmedCommit,
            RequestSeeds.encoded(
                Martletpb_ProvisionalRequest.with {
                    $0.lease = 8
                    $0.txn = RequestSeeds.txn
                })),
        envelope(
            .will,
            RequestSeeds.encoded(
                Martletpb_WillRequest.with {
                    $0.lease = 8
                    $0.txn = RequestSeeds.outer
                })),
        envelope(.put, RequestSeeds.encoded(RequestSeeds.put("key", "program's"))),
        envelope(
            .purge, RequestSeeds.encoded(Martletpb_PurgeRequest.with { $0.key = .init("key".utf8) })
        ),
        envelope(.historyExpiry, [3, 0, 0, 0, 0, 0, 0, 0]),
        envelope(.leaseExpiry, LeaseExpiry(term: 1, ids: [8]).encode()),
        envelope(
            .will, RequestSeeds.encoded(Martletpb_WillRequest.with { $0.lease = 8 })),
    ]

    private static func change(_ change: AuthChange) -> [UInt8] {
        let secret = [UInt8](repeating: 5, count: AuthState.tokenSecretBytes)
        return envelope(.auth, AuthEntry(change, tokenSecret: secret).encode())
    }

    static let attributes = MemberAttributes(
        id: 1, name: "n1", clientURLs: ["http://c1"],
        directoryID: [UInt8](repeating: 3, count: 16))

    static func envelope(_ kind: EntryKind, _ body: [UInt8]) -> [UInt8] {
        Envelope.encode(kind: kind, origin: Origin(member: 1, boot: 1, sequence: 1), body: body)
    }

    /// Returns a store that has applied the first `count` entries.
    static func store(entries count: Int) -> Store {
        var store = Store(limits: StoreLimits(), membership: LogSeeds.membership)
        for (index, entry) in entries.prefix(count).enumerated() {
            guard let envelope = try? Envelope(decoding: entry) else { continue }
            _ = store.apply(envelope, index: UInt64(index + 1), term: 1)
        }
        return store
    }

    /// The content of a snapshot of a store.
    static func content(_ store: inout Store) -> [UInt8] {
        var encoder = SnapshotEncoder(store.takeView())
        var bytes: [UInt8] = []
        while let next = encoder.next(maxBytes: 1 << 20) { bytes += next }
        return bytes
    }
}

/// Encodes a list of byte strings, each prefixed with its length as two big-endian bytes.
enum Parts {
    static func join(_ parts: some Sequence<[UInt8]>) -> [UInt8] {
        parts.flatMap { part -> [UInt8] in
            let content = part.prefixArray(0xffff)
            return [UInt8(content.count >> 8), UInt8(content.count & 0xff)] + content
        }
    }

    /// Decodes the list. The last part may be truncated.
    static func split(_ bytes: ArraySlice<UInt8>) -> [[UInt8]] {
        var parts: [[UInt8]] = []
        var rest = bytes
        while rest.count >= 2 {
            let count = Int(rest[rest.startIndex]) << 8 | Int(rest[rest.startIndex + 1])
            parts.append(Array(rest.dropFirst(2).prefix(count)))
            rest = rest.dropFirst(2 + count)
        }
        return parts
    }
}
