import ConsulRecords
import Foundation
import KVClient
import NIOCore
import TestSupport

@testable import AgentCore

/// Clients contend for one lock as Go's client does, each through its own agent, while agents are
/// cut off, frozen and killed and the leader changes. Times are milliseconds.
///
/// The agents' decisions are the product's. Each request to the store takes one tick, so that
/// faults and other agents come between any two.
struct LockModel {
    /// A safeguard that is removed, to show that the checks notice.
    enum Defect: CaseIterable {
        case unguardedCommit, noLockDelay, queryIgnoresOutage
    }

    private enum Purpose { case acquire, monitor, release, fencedWrite }
    private enum Fault: CaseIterable { case cut, frozen, killed }

    private struct Request {
        let purpose: Purpose
        let session: SessionRecord
        let sent: Int
        var transaction: ConsulTransaction
        var step: ConsulTransaction.Step
    }

    private struct Node {
        var fault: (kind: Fault, start: Int, end: Int)?
        var lease: Int64 = 0
        var nextRenewal: Int = 0
        var requests: [Request] = []
        let recent: RecentKeys = RecentKeys()
        var session: (record: SessionRecord, lease: Int64, nextRenewal: Int)?
        /// While the client acts as the holder: when the last read that showed so was sent.
        var confirmed: Int?
        /// The client uses it for fenced writes even after it has lost the lock.
        var lastHeld: SessionRecord?
    }

    private static let tick: Int = 250
    private static let duration: Int = 240_000
    private static let key: [UInt8] = Array("lock".utf8)
    private static let exposed: ExposedKeys = ExposedKeys(allowed: [""], hidden: [])
    /// No agent can notify a client while it is frozen, so the client needs a timeout of its own.
    private static let clientTimeout: Int = 5_000

    private var random: Seeded
    private let defect: Defect?
    private let agentTTL: Int64
    private var store: ModelStore = ModelStore()
    private var nodes: [Node] = [Node(), Node(), Node()]
    private var now: Int = 0
    private var electionEnd: Int = 0
    private var sessionCount: Int = 0
    private(set) var violation: String?
    private(set) var acquisitions: Int = 0
    private(set) var settlements: Int = 0

    init(seed: UInt64, defect: Defect? = nil) {
        random = Seeded(seed: seed)
        self.defect = defect
        agentTTL = random.chance(50) ? 2 : 15
        while now < Self.duration, violation == nil {
            now += Self.tick
            injectFaults()
            if now == electionEnd { store.restartLeases(at: now) }
            if now >= electionEnd { store.expire(at: now) }
            for node in nodes.indices.shuffled(using: &random) {
                runAgent(node)
                runClient(node)
            }
            if nodes.count(where: { $0.confirmed != nil }) > 1 {
                violation = "two holders at \(now) ms"
            }
        }
    }

    private mutating func injectFaults() {
        if random.below(200) == 0 { electionEnd = now + Self.tick * (1 + random.below(30)) }
        for node in nodes.indices {
            if let fault = nodes[node].fault, fault.end <= now { nodes[node].fault = nil }
            guard nodes[node].fault == nil,
                random.below(nodes[node].confirmed == nil ? 150 : 25) == 0,
                let kind = Fault.allCases.randomElement(using: &random)
            else { continue }
            nodes[node].fault = (kind, now, now + random.below(random.chance(50) ? 6_000 : 45_000))
            // The client's connections are reset. The agent's state file keeps its lease.
            if kind == .killed { (nodes[node].requests, nodes[node].confirmed) = ([], nil) }
        }
    }

    private func reachesLeader(_ node: Int) -> Bool {
        nodes[node].fault == nil && now >= electionEnd
    }

    // MARK: - Agents

    private mutating func runAgent(_ node: Int) {
        if let confirmed = nodes[node].confirmed, nodes[node].fault?.kind != .frozen,
            defect != .queryIgnoresOutage,
            Self.time(now) >= StoreContact.deadline(forLockReadAt: Self.time(confirmed))
        {
            nodes[node].confirmed = nil
        }
        guard reachesLeader(node) else { return }
        if now >= nodes[node].nextRenewal {
            nodes[node].nextRenewal = now + Int(agentTTL) * 1_000 / 3
            if !store.renew(nodes[node].lease, at: now) {
                nodes[node].lease = store.grant(seconds: agentTTL, at: now)
            }
        }
        let requests: [Request] = nodes[node].requests
        nodes[node].requests = requests.compactMap { random.chance(80) ? advance($0, node) : $0 }
    }

    private static func time(_ milliseconds: Int) -> NIODeadline {
        .uptimeNanoseconds(UInt64(milliseconds) * 1_000_000)
    }

    /// Nil when the request has ended.
    private mutating func advance(_ pending: Request, _ node: Int) -> Request? {
        var request: Request = pending
        switch request.step {
        case .grant(let seconds):
            request.step = request.transaction.granted(store.grant(seconds: seconds, at: now))
        case .send(let sent):
            // The response can be lost after the store has applied the request.
            guard let response = execute(sent, for: request), !random.chance(1) else {
                finish(request, nil, node)
                return nil
            }
            request.step = request.transaction.received(response)
        case .finish: break
        }
        guard case .finish(let outcome) = request.step else { return request }
        nodes[node].recent.remember(request.transaction.knownKeys, at: Self.time(now))
        finish(request, outcome, node)
        return nil
    }

    private mutating func execute(_ sent: Etcd.TxnRequest, for request: Request) -> Etcd
        .TxnResponse?
    {
        var txn: Etcd.TxnRequest = sent
        if defect == .unguardedCommit { txn.compare = [] }
        if defect == .noLockDelay {
            txn.success.removeAll { $0.requestPut.key.starts(with: ConsulKeys.delays) }
        }
        let (before, data) = (holder, store[Array("data".utf8)])
        let wasAlive: Bool = before?.livenessKeys.allSatisfy { store[$0] != nil } ?? false
        let response: Etcd.TxnResponse? = store.run(txn)
        let isOwner: Bool = wasAlive && before?.session == request.session.id
        if data != store[Array("data".utf8)], !isOwner {
            violation = "a former holder wrote at \(now) ms"
        }
        if before != nil, holder != before {
            if !wasAlive { settlements += 1 }
            if holder != nil || wasAlive && !isOwner {
                violation = "a lock was taken away at \(now) ms"
            }
        }
        return response
    }

    private var holder: LockRecord.Holder? {
        store[ConsulKeys.locks + Self.key].flatMap { LockRecord($0).holder }
    }

    // MARK: - Clients

    private mutating func runClient(_ node: Int) {
        if let fault = nodes[node].fault, fault.kind == .frozen,
            now - fault.start >= Self.clientTimeout
        {
            nodes[node].confirmed = nil
        }
        guard nodes[node].fault == nil || nodes[node].fault?.kind == .cut else { return }
        if reachesLeader(node) { keepSession(node) }
        if let session = nodes[node].lastHeld, random.chance(5) {
            send(.fencedWrite, session, node)
        }
        guard let (session, lease, _) = nodes[node].session else { return }
        guard let confirmed = nodes[node].confirmed else {
            if random.chance(12) { send(.acquire, session, node) }
            return
        }
        if now - confirmed >= 1_000 { send(.monitor, session, node) }
        guard nodes[node].fault == nil else { return }
        switch random.below(150) {
        case 0..<5:
            send(.release, session, node)
            (nodes[node].confirmed, nodes[node].session) = (nil, nil)
        // The client crashes.
        case 5: (nodes[node].confirmed, nodes[node].session) = (nil, nil)
        // An operator destroys the session. Only a lock delay can protect its holder.
        case 6 where session.lockDelayNanoseconds > 0 && now >= electionEnd: store.revoke(lease)
        default: break
        }
    }

    private mutating func keepSession(_ node: Int) {
        if let (record, lease, due) = nodes[node].session {
            guard now >= due else { return }
            nodes[node].session?.nextRenewal = now + 5_000
            let isAlive: Bool = record.holder.livenessKeys.allSatisfy { store[$0] != nil }
            // As in Go's client, a failed renewal does not stop a holder.
            if isAlive && store.renew(lease, at: now) || nodes[node].confirmed != nil { return }
        }
        sessionCount += 1
        var record: SessionRecord = SessionRecord(
            id: String(format: "00000000-0000-0000-0000-%012d", sessionCount), node: "n\(node)")
        record.deletesKeys = random.chance(50)
        record.lockDelayNanoseconds = random.chance(50) ? 0 : 15_000_000_000
        record.agent = random.chance(75) ? SessionStore.agentName(lease: nodes[node].lease) : nil
        let lease: Int64 = store.grant(seconds: 20, at: now)
        let creation = SessionStore.creation(
            of: record, lease: lease, agentLease: nodes[node].lease)
        nodes[node].session = store.run(creation).map { _ in (record, lease, now + 5_000) }
    }

    private mutating func send(_ purpose: Purpose, _ session: SessionRecord, _ node: Int) {
        guard !nodes[node].requests.contains(where: { $0.purpose == purpose }) else { return }
        func operation(_ verb: KVOperation.Verb) -> KVOperation {
            KVOperation(verb: verb, key: Self.key, flags: 7, session: session.id)
        }
        let write = KVOperation(verb: .set, key: Array("data".utf8), value: Array("\(now)".utf8))
        let operations: [KVOperation] =
            switch purpose {
            case .acquire: [operation(.lock)]
            case .monitor: [operation(.get)]
            case .release: [operation(.unlock)]
            case .fencedWrite: [operation(.checkSession), write]
            }
        var transaction: ConsulTransaction = ConsulTransaction(operations, exposed: Self.exposed)
        let step: ConsulTransaction.Step = transaction.start {
            nodes[node].recent.recall($0, at: Self.time(now))
        }
        nodes[node].requests.append(
            Request(
                purpose: purpose, session: session, sent: now, transaction: transaction, step: step)
        )
    }

    /// - Parameter outcome: nil for an error.
    private mutating func finish(
        _ request: Request, _ outcome: ConsulTransaction.Outcome?, _ node: Int
    ) {
        guard nodes[node].session?.record == request.session else { return }
        var entry: KVEntry?
        if case .succeeded(let results) = outcome { entry = results.first?.entry }
        if let entry, entry.flags != 7 { violation = "the lock lost its flags at \(now) ms" }
        switch request.purpose {
        case .acquire:
            guard entry != nil, now - request.sent < Self.clientTimeout else { return }
            (nodes[node].confirmed, nodes[node].lastHeld) = (request.sent, request.session)
            acquisitions += 1
        case .monitor:
            guard nodes[node].confirmed != nil else { return }
            nodes[node].confirmed =
                entry?.lock.holder?.session == request.session.id ? request.sent : nil
        case .release, .fencedWrite: break
        }
    }
}
