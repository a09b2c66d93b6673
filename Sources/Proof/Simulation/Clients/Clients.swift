import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// The simulated clients: sessions that send requests, watchers, and the oracle that checks their
/// responses.
struct Clients {
    struct Session {
        var member: Int
        var requestID: SimulatedRequestID?
        /// The user of the session's last login.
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
    var generator: RequestGenerator
    var sessions: [Session] = []
    var watchers: [Watcher] = []
    /// The requests in flight. A `SimulatedRequestID` is also the request's `RequestID`.
    var requests: [SimulatedRequestID: SimulatedRequest] = [:]
    var watcherOfStream: [WatchStreamID: Int] = [:]
    var history: RegisterHistory
    private var nextID: UInt64
    /// The operator's requests, which the oracle does not check.
    private(set) var operatorRequests: Set<RequestID> = []
    enum Purge: Equatable {
        case sent
        case committed(denial: EtcdError?)
    }
    var purges: [RequestID: Purge] = [:]
    /// A purge's entry, and the store's revision at it.
    struct PurgeEntry {
        let index: LogIndex
        let revision: Int64
        let body: ArraySlice<UInt8>
    }
    var purgeEntries: [RequestID: PurgeEntry] = [:]
    /// The purges that clients have seen succeed.
    var succeededPurges: [PurgeEntry] = []
    struct ExtensionRead {
        let kind: ExtensionRequest
        let caller: Principal?
        let usersFloor: Int
    }
    var extensionReads: [RequestID: ExtensionRead] = [:]
    var forbiddenRequests: [RequestID: ForbiddenRequest] = [:]
    /// The last entry that may have changed users or roles.
    var lastAuthIndex: LogIndex
    /// The backups in progress, with the revision that had been acknowledged when each began.
    var backups: [RequestID: Int64] = [:]
    /// The membership requests in flight, with their deadlines.
    var membershipRequests: [RequestID: Microseconds] = [:]
    private var loginRandom: RandomStream

    /// The root user, with a token that no password change invalidates.
    static let root = Principal(name: AuthState.root, authRevision: .max)

    init(scenario: Scenario, random: RandomStream) {
        work = scenario.work
        self.random = random
        lastAuthIndex = scenario.genesis.position.index
        loginRandom = random.forked(2)
        let shortest =
            Int(scenario.settings.raft.electionTimeoutMicroseconds * 3 / 2 / 1_000_000) + 1
        nextID = scenario.genesis.firstCall
        generator = RequestGenerator(
            work: scenario.work, maxOperations: scenario.settings.maxTxnOperations,
            leaseSeconds: shortest...shortest + 8, random: random.forked(1))
        history = RegisterHistory(isRecording: scenario.work.singleKeysOnly)
        let model = scenario.genesis.model(scenario.settings.store)
        var leases = LeaseOracle(driftPerMillion: scenario.machine.driftPerMillion)
        // Restored leases start with their full TTL.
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

    /// Occasionally gives a session a new token, as a login would. Otherwise the session keeps its
    /// token, even an invalid one.
    mutating func logIn(_ session: Int) {
        guard work.hasUsers else { return }
        sessions[session].principal = logIn(session, instead: sessions[session].principal)
    }

    mutating func logIn(watcher: Int) -> Principal? {
        work.hasUsers ? logIn(watcher, instead: watchers[watcher].principal) : nil
    }

    private mutating func logIn(_ number: Int, instead old: Principal?) -> Principal? {
        guard old == nil || loginRandom.chance(100) else { return old }
        if loginRandom.chance(20) { return loginRandom.chance(500) ? nil : .invalidToken }
        let name = UserChanges.users[number % UserChanges.users.count]
        let users = oracle.model.users
        // A login requires that authentication is enabled and that the user exists.
        guard users.isEnabled, users.users[name] != nil else { return old }
        return Principal(name: name, authRevision: users.revision)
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

    /// Abandons the requests and watch streams of a member whose process has ended.
    mutating func memberLost(_ member: Int) {
        for id in requests.keys.sorted() where requests[id]!.member == member {
            let request = requests.removeValue(forKey: id)!
            oracle.abandoned(request)
            history.abandoned(request)
            if sessions.indices.contains(request.session) {
                sessions[request.session].requestID = nil
            }
        }
        for position in watchers.indices where watchers[position].member == member {
            watchers[position].isOpen = false
        }
    }
}
