import EtcdWire
import MartletLocks
import MartletReplica
import MartletTestSupport
import Testing

/// Clients that give up, retry and lock again, against a real store. A seed decides when each
/// transaction commits, when its outcome arrives, and when a member learns of a cancellation.
private final class Contest {
    final class Request {
        let lease: Int64
        var waiter: LockWaiter
        var isEnded = false

        init(lease: Int64) {
            self.lease = lease
            waiter = LockWaiter(in: Contest.queue, lease: lease, value: [])
        }
    }

    static var queue: LockQueue { LockQueue(name: ArraySlice("job".utf8)) }

    private let cluster: TestCluster
    private var random: Seeded
    private var inFlight: [() throws -> Void] = []
    /// Each watch fires at the next change of the store.
    private var watches: [(request: Request, revision: Int64)] = []
    private var lastToken: Int64 = 0
    private(set) var leases: [Int64] = []
    /// The request for which each client waits.
    private(set) var current: [Int64: Request] = [:]
    private(set) var holder: LeaderKey?
    private(set) var grants = 0
    var hasFailures = false

    init(seed: UInt64) throws {
        cluster = try TestCluster(size: 1, seed: seed)
        random = Seeded(seed: seed)
        cluster.run(microseconds: 100_000)
        leases = try (0..<3).map { _ in try cluster.grant(seconds: 3_600, on: 0) }
    }

    func lock(_ lease: Int64) throws {
        let request = Request(lease: lease)
        current[lease] = request
        try execute(request.waiter.start(), request)
    }

    func giveUp(_ lease: Int64) {
        guard let request = current.removeValue(forKey: lease) else { return }
        inFlight.append { [self] in
            request.isEnded = true
            try execute(request.waiter.cancel(), request)
        }
    }

    /// The member never learns that the client has gone.
    func vanish(_ lease: Int64) -> Request? { current.removeValue(forKey: lease) }

    func unlock(_ lease: Int64) throws {
        if holder?.lease == lease { holder = nil }
        var deletion = DeleteRangeRequest()
        deletion.key = Self.queue.key(of: lease)[...]
        _ = try commit(TxnRequest(if: [], then: [.deleteRange(deletion)]))
    }

    func hasKey(_ lease: Int64) throws -> Bool {
        let read = RangeRequest(key: Self.queue.key(of: lease)[...])
        return try !commit(TxnRequest(if: [], then: [.range(read)])).keyValues[0].isEmpty
    }

    func step() throws {
        if !inFlight.isEmpty, !isOneIn(4) { return try deliver() }
        let lease = try #require(leases.randomElement(using: &random))
        if holder?.lease == lease {
            if isOneIn(2) { try unlock(lease) }
        } else {
            giveUp(lease)
            if !isOneIn(4) { try lock(lease) }
        }
    }

    func settle() throws {
        for _ in 0..<10_000 {
            try check()
            if inFlight.isEmpty { return }
            try deliver()
        }
        Issue.record("the requests never come to rest")
    }

    /// The holder's key is at the front. This also fires the watches.
    func check() throws {
        let now = try commit(TxnRequest(if: [], then: [.range(Self.queue.front)]))
        if let holder {
            try #require(now.keyValues[0].first?.numbers.createRevision == holder.revision)
        }
        for (request, revision) in watches where revision < now.revision {
            inFlight.append { [self] in try execute(request.waiter.watchFired(nil), request) }
        }
        watches.removeAll { $0.revision < now.revision }
    }

    private func isOneIn(_ count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }

    /// Prefers the newest event, so that some stay in flight for long.
    private func deliver() throws {
        let any = Int.random(in: inFlight.indices, using: &random)
        let event = inFlight.remove(at: isOneIn(2) ? any : inFlight.count - 1)
        try event()
    }

    private func commit(_ request: TxnRequest) throws -> DecodedTxnResponse {
        var body: [UInt8] = []
        request.encode(into: &body)
        let call = cluster.call(.txn, body, on: 0)
        cluster.run(microseconds: 20_000)
        return try DecodedTxnResponse(decoding: try #require(cluster.responses[call]).get()[...])
    }

    private func execute(_ effects: [LockWaiter.Effect], _ request: Request) throws {
        for effect in effects {
            switch effect {
            case .grantLease, .revokeLease: Issue.record("every client has its own lease")
            case .checkLease: try execute(request.waiter.leaseChecked(exists: true), request)
            case .transact(let step, let transaction):
                func report(_ result: Result<DecodedTxnResponse, RequestFailure>) {
                    inFlight.append { [self] in
                        try execute(request.waiter.transacted(step, result), request)
                    }
                }
                // The transaction can still commit after its failure.
                let fails = hasFailures && isOneIn(10)
                if fails { report(.failure(RequestFailure(.noLeader))) }
                inFlight.append { [self] in
                    let outcome = try commit(transaction)
                    if !fails { report(.success(outcome)) }
                }
            case .watch(_, let revision): watches.append((request, revision))
            case .retryLater(let step, _):
                inFlight.append { [self] in try execute(request.waiter.retry(step), request) }
            case .respond(let result):
                try #require(!request.isEnded)
                request.isEnded = true
                guard current[request.lease] === request else { continue }
                current[request.lease] = nil
                if case .failure(let failure) = result, failure.error == .lockKeyDeleted {
                    try lock(request.lease)
                }
                guard case .success(let grant) = result else { continue }
                try #require(holder == nil && grant.leader.revision > lastToken)
                (holder, lastToken) = (grant.leader, grant.leader.revision)
                grants += 1
            }
        }
    }
}

@Suite("Lock requests that overtake each other")
struct LockWaiterTests {
    @Test("a holder keeps its lock, tokens rise, and every waiter gets its turn")
    func contest() throws {
        var grants = 0
        for seed in UInt64(1)...100 {
            let contest = try Contest(seed: seed)
            do {
                contest.hasFailures = true
                for _ in 0..<300 {
                    try contest.step()
                    try contest.check()
                }
                grants += contest.grants
                contest.hasFailures = false
                for lease in contest.leases where contest.holder?.lease != lease {
                    contest.giveUp(lease)
                    try contest.lock(lease)
                }
                for _ in contest.leases {
                    try contest.settle()
                    try contest.unlock(try #require(contest.holder).lease)
                }
                try #require(contest.current.isEmpty)
            } catch {
                Issue.record("seed \(seed) failed")
                throw error
            }
        }
        #expect(grants > 300)
    }

    @Test("a request on a dead connection does not bring back a key that its client has deleted")
    func silentConnection() throws {
        let contest = try Contest(seed: 1)
        for lease in contest.leases.prefix(2) {
            try contest.lock(lease)
            try contest.settle()
        }
        let request = try #require(contest.vanish(contest.leases[1]))
        for lease in contest.leases.prefix(2) { try contest.unlock(lease) }
        try contest.settle()
        #expect(request.isEnded)
        #expect(try !contest.hasKey(contest.leases[1]))
    }

    @Test(
        "a client that gives up behind a holder leaves no key, however often it has retried",
        arguments: 1...3)
    func cleanUp(attempts: Int) throws {
        for seed in UInt64(1)...20 {
            let contest = try Contest(seed: seed)
            let (first, second) = (contest.leases[0], contest.leases[1])
            try contest.lock(first)
            try contest.settle()
            for _ in 0..<attempts {
                try contest.lock(second)
                contest.giveUp(second)
            }
            try contest.settle()
            #expect(try contest.hasKey(first) && !contest.hasKey(second), "seed \(seed)")
        }
    }
}
