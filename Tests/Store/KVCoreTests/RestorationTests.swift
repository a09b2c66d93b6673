import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Restoring a store")
struct RestorationTests {
    private static let bumps: [UInt64] = [0, 1, 1_000_000_000]
    private static let members = MembershipRecord(
        members: [
            .init(id: 4, peerURLs: ["http://a:1"], role: .voter),
            .init(id: 5, peerURLs: ["http://b:1"], role: .staging),
        ], removedIDs: [])

    /// Returns a member after random puts, deletions, leases and compactions.
    private func populated(seed: UInt64) -> Member {
        var random = Seeded(seed: seed)
        let member = Member()
        member.apply(
            .configuration,
            MembershipRecord(
                members: [.init(id: 1, peerURLs: [], role: .voter)], removedIDs: [7]
            ).encode())
        for _ in 0..<random.below(200) {
            let key = "k\(random.below(20))"
            switch random.below(12) {
            case 0: member.delete(key)
            case 1: member.grant(Int64(1 + random.below(5)), ttl: 100)
            case 2: member.revoke(Int64(1 + random.below(5)))
            case 3:
                member.apply(
                    .leaseCheckpoint,
                    LeaseCheckpoint(items: [.init(id: 2, remainingSeconds: 3)]).encode())
            case 4: member.compact(member.store.revision - Int64(random.below(5)))
            case 5: member.delete("k1", end: "k5")
            default: member.put(key, "v\(random.next())", lease: Int64(random.below(6)))
            }
        }
        return member
    }

    private let everything = rangeRequest("\0", end: "\0")

    /// Returns a member that starts from the snapshot of a restored state.
    private func begin(with state: RestoredState) throws -> Member {
        Member(try decodeSnapshot(encodeSnapshot(state.view)))
    }

    @Test(
        "a restored store has the keys and leases, but no earlier revisions",
        arguments: 0..<60 as Range<UInt64>,
        bumps)
    func restored(seed: UInt64, bump: UInt64) throws {
        let member = populated(seed: seed)
        let keys = try member.range(everything)
        let leases = member.store.allLeases().map { LeaseInfo(id: $0.id, grantedSeconds: 100) }
        let past = member.store.revision
        let copy = Member(try decodeSnapshot(member.snapshot()))
        let state = try copy.takeStore().restored(bumpingRevisionBy: bump, membership: Self.members)
        let restored = try begin(with: state)
        #expect(try restored.range(everything) == keys)
        #expect(restored.store.allLeases() == leases)
        #expect(restored.store.members.map(\.id) == [4, 5])
        #expect(restored.store.removedMemberIDs.isEmpty)
        let revision = restored.store.revision
        #expect(revision == past + Int64(bump))
        // Revision 0 means the newest.
        if revision > 1 {
            #expect(throws: EtcdError.compacted) {
                try restored.range(rangeRequest("k1", revision: revision - 1))
            }
        }
        #expect(try restored.range(rangeRequest("\0", end: "\0", revision: revision)) == keys)
        // The restored store accepts further changes.
        restored.put("k1", "new")
        restored.compact(revision + 1)
        restored.trim()
        #expect(restored.store.revision == revision + 1)
        #expect(restored.store.keyCount == Set(keys.map(\.key)).union(["k1"]).count)
    }

    @Test(
        "importing the changes one by one gives the same keys", arguments: 0..<60 as Range<UInt64>,
        bumps)
    func imported(seed: UInt64, bump: UInt64) throws {
        let member = populated(seed: seed)
        var store = StoreImport()
        for lease in member.store.allLeases() { try store.add(lease) }
        for change in member.changes {
            guard !change.isDeletion else {
                store.delete(change.key[...])
                continue
            }
            try store.put(
                KeyValue(
                    key: change.key[...], value: change.value[...],
                    numbers: KeyValueNumbers(
                        createRevision: change.createRevision, modRevision: change.modRevision,
                        version: change.version, lease: change.lease)))
        }
        #expect(store.detachOrphanedKeys() == 0)
        let state = try store.restored(
            from: member.store.revision, bumpingRevisionBy: bump, membership: Self.members)
        let restored = try begin(with: state)
        #expect(try restored.range(everything) == member.range(everything))
        #expect(
            restored.store.revision
                == member.store.revision + Int64(bump))
    }

    @Test("an import without a bump keeps a transaction's keys, and an overflowing bump fails")
    func bumpLimits() throws {
        var store = StoreImport()
        for key in ["a", "b", "c"] {
            let numbers = KeyValueNumbers(createRevision: 7, modRevision: 7, version: 1, lease: 0)
            try store.put(KeyValue(key: Array(key.utf8)[...], value: [], numbers: numbers))
        }
        let state = try store.restored(from: 7, bumpingRevisionBy: 0, membership: Self.members)
        let restored = try begin(with: state)
        #expect(restored.store.revision == 7 && restored.store.keyCount == 3)
        for bump in [1 << 62, UInt64.max] {
            #expect(throws: RestorationError.self) {
                try Store().restored(bumpingRevisionBy: bump, membership: Self.members)
            }
        }
    }

    @Test("an imported key whose lease does not exist is kept without a lease")
    func strays() throws {
        var store = StoreImport()
        try store.put(pair(create: 2, mod: 2, version: 1, lease: 3))
        #expect(store.detachOrphanedKeys() == 1)
        let state = try store.restored(from: 2, bumpingRevisionBy: 1, membership: Self.members)
        #expect(try begin(with: state).get("key")?.lease == 0)
    }

    @Test("an import rejects inconsistent revisions, empty keys and invalid leases")
    func refused() {
        for (create, mod, version) in [
            (1, 1, 1), (3, 2, 1), (2, 3, 1), (2, 2, 2), (2, 3, 3), (2, 3, 0), (2, 1 << 62 + 1, 2),
        ] as [(Int64, Int64, Int64)] {
            #expect(throws: RestorationError.self, "\(create) \(mod) \(version)") {
                var store = StoreImport()
                try store.put(pair(create: create, mod: mod, version: version))
            }
        }
        #expect(throws: RestorationError.self) {
            var store = StoreImport()
            try store.put(pair(key: "", create: 2, mod: 2, version: 1))
        }
        #expect(throws: RestorationError.self) {
            var store = StoreImport()
            try store.add(LeaseInfo(id: 1, grantedSeconds: 0))
        }
    }

    private func pair(
        key: String = "key", create: Int64, mod: Int64, version: Int64, lease: Int64 = 0
    ) -> KeyValue {
        KeyValue(
            key: key.raw, value: "v".raw,
            numbers: KeyValueNumbers(
                createRevision: create, modRevision: mod, version: version, lease: lease))
    }
}

extension Member {
    /// Moves the store out of the member.
    fileprivate func takeStore() -> Store {
        var store = Store()
        swap(&store, &self.store)
        return store
    }
}
