import EtcdWire
import KVCore
import RaftCore
import Replica

/// The clients: sessions that call, watchers that listen, and the oracle that judges.
struct Clients {
    struct Session {
        var member: Int
        var call: CallID?
        /// Who it last logged in as.
        var principal: Principal?
    }
    struct Watcher {
        var member: Int
        var stream: WatchStreamID
        var isOpen = false
        var isPaused = false
        var principal: Principal?
        var oracle = WatchStreamOracle()
    }

    let work: Scenario.Workload
    var oracle: Oracle
    var random: RandomStream
    var generator: CallGenerator
    var sessions: [Session] = []
    var watchers: [Watcher] = []
    /// Calls that weren't answered yet. Their request ids are the calls' own.
    var calls: [CallID: Call] = [:]
    var watcherOfStream: [WatchStreamID: Int] = [:]
    var history: RegisterHistory
    private var nextID: UInt64
    /// Operators' requests, which no oracle judges.
    private(set) var operatorRequests: Set<RequestID> = []
    enum Purge: Equatable {
        case sent
        case committed(denial: EtcdError?)
    }
    var purges: [RequestID: Purge] = [:]
    /// Unanswered requests to change the membership, with their deadlines.
    var membershipRequests: [RequestID: Microseconds] = [:]
    private var loginRandom: RandomStream

    /// Who may do everything, whatever passwords change.
    static let root = Principal(name: AuthState.root, provenAt: .max)

    init(scenario: Scenario, random: RandomStream) {
        work = scenario.work
        self.random = random
        loginRandom = random.forked(2)
        let shortest =
            Int(scenario.settings.raft.electionTimeoutMicroseconds * 3 / 2 / 1_000_000) + 1
        nextID = scenario.genesis.firstCall
        generator = CallGenerator(
            work: scenario.work, maxOperations: scenario.settings.maxTxnOperations,
            leaseSeconds: shortest...shortest + 8, random: random.forked(1))
        history = RegisterHistory(isRecording: scenario.work.singleKeysOnly)
        let model = scenario.genesis.model(scenario.settings.store)
        var leases = LeaseOracle(
            driftPerMillion: scenario.machine.driftPerMillion, clocksJump: scenario.machine.jumps)
        // Restored ones begin with their full time.
        for (lease, seconds) in model.leases {
            leases.granted(lease, seconds: seconds, invokedAt: 0, now: 0)
        }
        oracle = Oracle(
            leases: leases, model: model,
            maxOperations: scenario.settings.maxTxnOperations,
            members: (1...scenario.members + scenario.learners).map { MemberID($0) })
        sessions = (0..<scenario.work.sessions).map { Session(member: $0 % scenario.members) }
        watchers = (0..<scenario.work.watches).map { position in
            Watcher(member: position % scenario.members, stream: 0)
        }
    }

    /// A session gets a token now and then, as it would if somebody had asked for one. It may keep one that
    /// is void.
    mutating func logIn(_ session: Int) {
        guard work.hasUsers else { return }
        sessions[session].principal = logIn(session, instead: sessions[session].principal)
    }

    mutating func logIn(watcher: Int) -> Principal? {
        work.hasUsers ? logIn(watcher, instead: watchers[watcher].principal) : nil
    }

    private mutating func logIn(_ number: Int, instead old: Principal?) -> Principal? {
        guard old == nil || loginRandom.chance(100) else { return old }
        if loginRandom.chance(20) { return loginRandom.chance(500) ? nil : .impostor }
        let name = UserChanges.users[number % UserChanges.users.count]
        let users = oracle.model.users
        // Where users don't count nobody can log in, and where they do only they can.
        guard users.isEnabled, users.users[name] != nil else { return old }
        return Principal(name: name, provenAt: users.revision)
    }

    mutating func newID() -> UInt64 {
        defer { nextID += 1 }
        return nextID
    }

    mutating func nextOperatorRequest() -> RequestID {
        let id = newID()
        operatorRequests.insert(id)
        return id
    }

    /// A member's process ended: nobody there will answer.
    mutating func memberLost(_ member: Int) {
        for id in calls.keys.sorted() where calls[id]!.member == member {
            let call = calls.removeValue(forKey: id)!
            oracle.abandoned(call)
            history.abandoned(call)
            if sessions.indices.contains(call.session) { sessions[call.session].call = nil }
        }
        for position in watchers.indices where watchers[position].member == member {
            watchers[position].isOpen = false
        }
    }
}
