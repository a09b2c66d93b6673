import MartletTestSupport
import Testing

@testable import KVClient

/// A reconciler's state with a store in memory.
private struct Model {
    struct Store {
        var pairs: [[UInt8]: Etcd.KeyValue] = [:]
        var leases: Set<Int64> = []
    }

    var state: ReconcilerState
    var store = Store()
    var header = Etcd.ResponseHeader()
    var now = ContinuousClock.now
    var events: [Etcd.KeyValue] = []
    var rejected: Set<[UInt8]> = []
    var delayed: [DeclaredKeys.Write] = []
    var requestCount = 0
    private var lastLease: Int64 = 100

    init(savedLease: Int64? = nil) {
        state = ReconcilerState(savedLease: savedLease) { _ in true }
        state.wantsLease = true
        header.clusterID = 1
    }

    var values: [[UInt8]: [UInt8]] { store.pairs.mapValues { Array($0.value) } }

    mutating func set(_ key: [UInt8], _ value: [UInt8]?, lease: Int64 = 0) {
        guard value != nil || store.pairs[key] != nil else { return }
        header.revision += 1
        var pair = Etcd.KeyValue()
        (pair.key, pair.value) = (key.kvBytes, (value ?? []).kvBytes)
        (pair.lease, pair.modRevision) = (lease, header.revision)
        store.pairs[key] = value == nil ? nil : pair
        events.append(pair)
    }

    mutating func revoke(_ id: Int64) {
        store.leases.remove(id)
        for (key, pair) in store.pairs where pair.lease == id { set(key, nil) }
    }

    mutating func restore(_ backup: Store, reloadsWatch: Bool = true) {
        (store, events, delayed) = (backup, [], [])
        header.clusterID += 1
        guard reloadsWatch else { return }
        for pair in store.pairs.values { state.keys.discover(pair.key, onLease: pair.lease) }
        state.compareAll()
    }

    /// Nil if the lease has ended.
    mutating func apply(_ write: DeclaredKeys.Write) -> Bool? {
        let conditions = write.transaction.request.compare
        guard
            conditions.allSatisfy({ store.pairs[Array($0.key)]?.modRevision ?? 0 == $0.modRevision }
            )
        else { return false }
        guard write.lease == 0 || store.leases.contains(write.lease) else { return nil }
        if let replaced = write.declaration?.replacedKey { set(replaced, nil) }
        set(write.key, write.declaration?.value, lease: write.lease)
        return true
    }

    /// Returns false if there was nothing to do. `meanwhile` runs while the request is in flight.
    mutating func step(timesOut: Bool = false, meanwhile: (inout Model) -> Void = { _ in }) -> Bool
    {
        guard let step = state.next(at: now) else { return false }
        requestCount += 1
        meanwhile(&self)
        guard !timesOut else {
            if case .keys(.write(let write)) = step { delayed.append(write) }
            state.fail(KVClientError(.outcomeUnknown, cause: "timeout"))
            return true
        }
        switch step {
        case .revoke(let id):
            revoke(id)
            state.releasedLease = nil
        case .resume(let id): state.acquire(id, ttlSeconds: 10, requestedAt: now)
        case .grant:
            lastLease += 1
            store.leases.insert(lastLease)
            state.acquire(lastLease, ttlSeconds: 10, requestedAt: now)
        case .list(let id):
            for (key, pair) in store.pairs where pair.lease == id {
                state.keys.discover(key, onLease: id)
            }
        case .inherit: break
        case .keys(.read(let keys)):
            for key in keys {
                state.keys.didRead(key, store.pairs[key], revision: header.revision, at: now)
            }
        case .keys(.write(let write))
        where rejected.contains(write.key) && write.declaration != nil:
            state.keys.wasRejected(
                write, KVClientError(.refused(.invalidArgument), cause: "rule"), at: now)
        case .keys(.write(let write)):
            switch apply(write) {
            case true?: state.keys.didCommit(write, revision: header.revision)
            case false?: state.keys.reread(write.key)
            case nil: state.lose(write.lease)
            }
        }
        return true
    }

    mutating func renew() {
        guard state.keys.lease != 0 else { return }
        var response = Etcd.LeaseKeepAliveResponse()
        (response.header, response.ttl) = (header, store.leases.contains(state.keys.lease) ? 10 : 0)
        state.renew(state.keys.lease, response, requestedAt: now)
    }

    /// Lets 15 seconds pass.
    mutating func settle() {
        let limit = requestCount + 10_000
        for _ in 0..<3 {
            now += .seconds(5)
            renew()
            for pair in exchange(&events, with: []) { _ = state.keys.suspect(pair) }
            while requestCount < limit, step() {}
        }
        #expect(requestCount < limit && state.status.isSettled)
    }
}

@Suite("Reconciliation of declared keys")
struct ReconcilerTests {
    @Test("after any events, the store has exactly the declared keys", arguments: 0..<UInt64(300))
    func convergence(seed: UInt64) {
        var random = Seeded(seed: seed)
        var (model, wanted, backup) = (Model(), [[UInt8]: [UInt8]](), Model.Store())
        model.settle()
        func act(_ model: inout Model) {
            let key = [UInt8(random.below(3)), UInt8(random.below(2))]
            let other = [key[0], 1 - key[1]]
            switch random.below(16) {
            case 0...3:
                if wanted.removeValue(forKey: other) != nil { model.state.keys.declare(other, nil) }
                wanted[key] = [UInt8(random.below(3))]
                model.state.wantsLease = true
                model.state.keys.declare(key, KeyDeclaration(wanted[key], replacing: other))
            case 4: if wanted.removeValue(forKey: key) != nil { model.state.keys.declare(key, nil) }
            case 5: model.set(key, nil)
            case 6: model.revoke(model.state.keys.lease)
            case 7: backup = model.store
            case 8: model.restore(backup)
            case 9: model.rejected.formSymmetricDifference([key])
            case 10: if let write = model.delayed.popLast() { _ = model.apply(write) }
            case 11 where random.below(4) == 0:
                wanted = [:]
                model.state.release()
            case 12: model.renew()
            default:
                if !model.events.isEmpty {
                    _ = model.state.keys.suspect(model.events.removeFirst())
                }
            }
        }
        for _ in 0..<8 {
            for _ in 0..<random.below(30) {
                act(&model)
                for _ in 0..<random.below(4) {
                    _ = model.step(timesOut: random.below(8) == 0) {
                        if random.below(4) == 0 { act(&$0) }
                    }
                }
            }
            model.rejected = []
            model.settle()
            #expect(model.values == wanted && model.state.status.rejections.isEmpty)
            #expect(model.store.pairs.values.allSatisfy { $0.lease == model.state.keys.lease })
        }
    }

    @Test("a renewal alone reveals a restore that has kept the lease")
    func restoredLease() {
        var model = Model()
        model.state.keys.declare([1], KeyDeclaration([1]))
        model.settle()
        let backup = model.store
        model.state.keys.declare([1], nil)
        model.state.keys.declare([2], KeyDeclaration([2]))
        model.settle()
        model.restore(backup, reloadsWatch: false)
        model.settle()
        #expect(model.values == [[2]: [2]])
    }

    @Test("a newer copy keeps a key, and an older one does not get it back from a backup")
    func copies() {
        var model = Model()
        model.set([1], [0], lease: 1)
        let backup = model.store
        model.state.keys.declare([1], KeyDeclaration([1]))
        model.settle()
        model.restore(backup)
        model.settle()
        #expect(model.values == [[1]: [1]])
        model.set([1], [2], lease: 2)
        model.revoke(model.state.keys.lease)
        model.settle()
        #expect(model.values == [[1]: [2]])
        model.revoke(2)
        model.settle()
        #expect(model.values == [[1]: [1]])
    }

    @Test("a rejected key is reported once, holds up no other, and loses the key that it replaces")
    func rejection() {
        var model = Model()
        model.state.keys.declare([1], KeyDeclaration([1]))
        model.settle()
        (model.rejected, model.state.keys.events) = ([[2]], [])
        model.state.keys.declare([1], nil)
        model.state.keys.declare([2], KeyDeclaration([2], replacing: [1]))
        model.state.keys.declare([3], KeyDeclaration([3]))
        model.settle()
        #expect(model.values == [[3]: [3]] && model.state.keys.events.count == 1)
        #expect(Array(model.state.status.rejections.keys) == [[2]])
    }

    @Test("a key from before a restart stays until it is declared or dropped")
    func inheritance() {
        var model = Model(savedLease: 7)
        model.store.leases = [7]
        for key: UInt8 in 1...2 { model.set([key], [0], lease: 7) }
        model.settle()
        model.state.keys.declare([1], KeyDeclaration([0]))
        model.settle()
        #expect(model.header.revision == 2)
        model.state.keys.declare([1], nil)
        model.settle()
        #expect(model.values == [[2]: [0]])
        model.state.keys.dropInherited()
        model.settle()
        #expect(model.values.isEmpty)
    }

    @Test("one change among a thousand keys takes one request")
    func cost() {
        var model = Model()
        for number in 0..<1_000 {
            model.state.keys.declare(Array("\(number)".utf8), KeyDeclaration([0]))
        }
        model.settle()
        model.requestCount = 0
        model.state.keys.declare(Array("5".utf8), KeyDeclaration([1]))
        model.settle()
        #expect(model.requestCount == 1)
    }

    @Test("a lease counts as alive for one TTL after its last renewal")
    func overdue() {
        var model = Model()
        model.settle()
        let denial = KVClientError(.refused(.permissionDenied), cause: "denied")
        for (seconds, isAlive) in [(9, true), (10, false)] {
            model.state.failRenewal(
                model.state.keys.lease, denial, at: model.now + .seconds(seconds))
            #expect(model.state.status.isLeaseAlive == isAlive)
        }
        model.settle()
        #expect(model.state.status.isLeaseAlive && model.state.status.failure == nil)
    }
}
