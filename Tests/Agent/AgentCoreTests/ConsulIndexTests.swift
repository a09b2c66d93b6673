import Foundation
import KVClient
import KVDiscovery
import Testing

@testable import MartletAgentCore

private func pair(_ key: String, _ value: String = "10.0.0.1:80", at revision: Int64)
    -> Etcd.KeyValue
{
    var pair = Etcd.KeyValue()
    (pair.key, pair.value) = (Data(key.utf8), Data(value.utf8))
    (pair.modRevision, pair.version) = (revision, 1)
    return pair
}

private func change(_ pair: Etcd.KeyValue, isDelete: Bool = false) -> RangeUpdate {
    var event = Etcd.Event()
    (event.kv, event.type) = (pair, isDelete ? .delete : .put)
    return .changes([event], revision: pair.modRevision + 100)
}

@Suite("The agent's view of instances, and its indexes")
struct CatalogIndexTests {
    private var known = KnownInstances(keys: InstanceKeys())
    private var index = CatalogIndex()

    private mutating func step(_ action: (inout KnownInstances) -> Set<InstanceCatalog.Topic>) {
        let old = known
        let changed = action(&known)
        _ = index.note(changed, from: old, to: known)
    }

    @Test("after a start from the cache, only a change raises an index", arguments: [5, 6])
    mutating func cachedStart(cachedIndex: Int64) {
        let web: Etcd.KeyValue = pair("/services/web/1", at: 2)
        var earlier = KnownInstances(keys: InstanceKeys())
        _ = earlier.update(with: .state([web], revision: 5))
        step {
            $0.load(cached: earlier.all, revision: 5, index: cachedIndex)
            return []
        }
        for update: RangeUpdate in [
            .interrupted(KVClientError(.cancelled, cause: "down")), .state([web], revision: 5),
        ] {
            step { $0.update(with: update) }
            #expect(index[.service("web")] == 5)
        }
        step { $0.update(with: change(pair("/services/web/2", at: 6))) }
        #expect(index[.service("web")] == 6)
    }

    @Test("an index advances only when its own topic changes")
    mutating func topics() {
        step { $0.update(with: .state([pair("/services/Web/1", at: 2)], revision: 5)) }
        step { $0.update(with: change(pair("/services/db/1", "10.0.0.2:80", at: 6))) }
        #expect(index[.service("web")] == 5 && index[.service("db")] == 6)
        #expect(index[.node("10.0.0.1")] == 5 && index[.registrations] == 6)
        let sick = #"{"Addr":"10.0.0.1:80","status":"warning"}"#
        step { $0.update(with: change(pair("/services/Web/1", sick, at: 7))) }
        #expect(index[.service("web")] == 7 && index[.everything] == 7)
        #expect(index[.registrations] == 6)
        step { $0.update(with: change(pair("/services/Web/1", at: 8), isDelete: true)) }
        #expect(index[.service("web")] == 8 && index[.registrations] == 8)

        // After a compaction, instances that are missing from the new state are removed.
        step { $0.update(with: .state([], revision: 20)) }
        #expect(known.isComplete && known.all.isEmpty)
        #expect(index[.service("db")] == 20 && index[.service("web")] == 8)
    }

    @Test("a node's record is retained after a restore, and its health is no registration")
    mutating func nodes() {
        var record = NodeRecord(address: "10.0.0.1", metadata: ["rack": "1"])
        record.checks = [.init(name: "disk", status: .passing)]
        func stored(_ record: NodeRecord, at revision: Int64) -> Etcd.KeyValue {
            pair("/services/.node:a", String(decoding: record.bytes, as: UTF8.self), at: revision)
        }
        step { $0.update(with: .state([stored(record, at: 2)], revision: 5)) }
        record.checks[0].status = .critical
        step { $0.update(with: change(stored(record, at: 6))) }
        #expect(index[.node("a")] == 6 && index[.registrations] == 5)
        step { $0.update(with: .state([], revision: 3)) }
        #expect(known.catalog.record(ofNode: "a") == record)
        step { $0.endRecovery() }
        #expect(known.catalog.names[.nodes].isEmpty)
    }

    @Test(
        "known instances are retained after a restore until the recovery ends",
        arguments: [3, 2_000_000_000])
    mutating func restore(revision: Int64) {
        let pairs = [pair("/services/web/1", at: 2), pair("/services/db/1", at: 3)]
        step { $0.update(with: .state(pairs, revision: 50)) }
        step { $0.update(with: .state([], revision: revision)) }
        #expect(!known.isComplete && known.directory.names == ["db", "web"])
        #expect(index[.service("web")] == min(50, revision - 1))
        step { $0.update(with: change(pair("/services/.critical/web/1", at: revision + 1))) }
        #expect(known.directory.instances(of: "web").map(\.status) == [.critical])
        #expect(index[.service("web")] == revision)
        step { $0.endRecovery() }
        #expect(known.isComplete && known.directory.names == ["web"])
        #expect(index[.service("db")] == revision + 1)

        // Another agent gives the next state the same index.
        step { $0.update(with: change(pair("/services/db/2", at: revision + 2))) }
        #expect(index[.service("db")] == revision + 2)
        #expect(index[.service("web")] == revision + 1)
    }
}

@Suite("Indexes and scope of Consul's KV routes")
struct ConsulKeyTests {
    private let tree = KVSelection(key: Array("a/".utf8), kind: .tree)

    private func snapshot(_ revisions: Int64..., at revision: Int64) -> KVSnapshot {
        KVSnapshot(
            entries: revisions.map { KVEntry(pair: pair("a/\($0)", at: $0)) }, revision: revision)
    }

    @Test("a changed result never has the old index, even before the watch reports the change")
    func index() {
        var index = KVIndex()
        #expect(index.index(of: snapshot(2, 3, at: 5), tree) == 5)
        #expect(index.index(of: snapshot(2, 3, at: 6), tree) == 5)
        #expect(index.index(of: snapshot(2, at: 8), tree) == 8)
        #expect(index.index(of: snapshot(2, 3, at: 6), tree) == 6)
        #expect(index.selections(containing: Array("a/3".utf8)).contains(tree))
        #expect(!index.selections(containing: Array("b/3".utf8)).contains(tree))
        #expect(index.index(of: snapshot(2, at: 9), tree) == 8)
        // A client of another agent has seen a key that was created and deleted meanwhile.
        #expect(!KVIndex.areEqual(snapshot(2, 10, at: 10), snapshot(2, at: 12)))
        #expect(index.raise(to: snapshot(2, at: 12), tree) == 12)
        #expect(index.index(of: snapshot(2, at: 13), tree) == 12)
    }

    @Test(
        "the end of a rollout raises the index above that of the staged value",
        arguments: [KVSelection.Kind.key, .tree], [false, true])
    func rolloutEnds(kind: KVSelection.Kind, forgets: Bool) {
        let selection = KVSelection(key: Array("a/1".utf8), kind: kind)
        // The stable value is older than the staged one, or the store's latest write.
        for modified: Int64 in [3, 9] {
            func stable(at revision: Int64) -> KVSnapshot {
                KVSnapshot(entries: [KVEntry(pair: pair("a/1", at: modified))], revision: revision)
            }
            var canary: KVSnapshot = stable(at: 9)
            var values = canary.staged
            values.pairs = [pair("a/1", "staged", at: 6)]
            canary.overlay(values)
            var index = KVIndex(servesRollouts: true)
            let held: Int64 = index.index(of: canary, selection)
            #expect(index.index(of: canary, selection) == held)
            if forgets { index.reset() }
            var after: Int64 = index.index(of: stable(at: 10), selection)
            if after < held { after = index.raise(to: stable(at: 10), selection) }
            #expect(after > held)
            #expect(index.index(of: stable(at: 11), selection) == after)
        }
    }

    @Test("the intervals under a prefix hold exactly its exposed keys")
    func scope() {
        let alphabet = ["", "/", "a", "b"]
        let words = Set(
            alphabet.flatMap { a in alphabet.flatMap { b in alphabet.map { a + b + $0 } } }
        )
        .union(["martlet/", "martlet/x", "martlet", "martlet0"])
        for (allowed, hidden) in [
            ([""], []), ([""], ["a", "b/"]), (["a", "ab", "b/"], ["aa", "ab"]), (["a"], [""]),
            ([], []),
        ] as [([String], [String])] {
            let exposed = ExposedKeys(allowed: allowed, hidden: hidden)
            for prefix in words {
                let intervals = exposed.intervals(under: Array(prefix.utf8))
                for key in words {
                    let bytes = Array(key.utf8)
                    let isExposed =
                        allowed.contains(where: key.hasPrefix)
                        && !(hidden + ["/", "martlet/"]).contains(where: key.hasPrefix)
                    let count = intervals.count {
                        !bytes.lexicographicallyPrecedes($0.start)
                            && ($0.end.map { bytes.lexicographicallyPrecedes($0) } ?? true)
                    }
                    #expect(exposed.contains(bytes) == isExposed)
                    if key.hasPrefix(prefix), !isExposed {
                        #expect(!exposed.containsAll(under: Array(prefix.utf8)), "\(prefix)")
                    }
                    #expect(
                        count == (isExposed && key.hasPrefix(prefix) ? 1 : 0), "\(prefix) \(key)")
                }
            }
        }
    }
}
