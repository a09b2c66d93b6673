import MartletRollingCore

/// Decides, without I/O, which lost instances a new one replaces: all of its own name and host. Otherwise it
/// replaces one: of its host, or one whose status was on record when it joined, and has expired without
/// another write.
///
/// The new one may only be the restart of a third. So an instance that was already lost stays so, and
/// `fillsVacancy` tells whether a third had left in order.
struct Succession {
    /// An election extends all leases.
    private static let slack: Duration = .seconds(15)

    private let id: String
    private let name: String
    private let host: String?
    /// A predecessor's status expires at most this long after the new instance has joined.
    private let window: Duration
    private var joined: (time: Duration, revision: Int64)?
    /// The IDs of the instances that were on record then, and have been silent since.
    private var silent: Set<String> = []
    var hasReplaced: Bool = false

    init(id: String, name: String, host: String? = nil, ttl: Duration) {
        self.host = host
        self.id = id
        self.name = name
        window = ttl + Self.slack
    }

    /// An entry of the application's history.
    enum Step {
        case traceCreated(id: String)
        case traceDeleted(id: String)
        case statusDeleted(id: String)
    }

    /// Whether this instance took the place of one that had left in order, which deletes its trace
    /// before its status.
    func fillsVacancy(in history: [Step]) -> Bool {
        var traces: Set<String> = []
        var vacancies: Int = 0
        for step in history {
            switch step {
            case .traceCreated(id): return vacancies > 0
            case .traceCreated(let other):
                if traces.insert(other).inserted { vacancies = max(vacancies - 1, 0) }
            case .traceDeleted(let other): traces.remove(other)
            case .statusDeleted(let other): vacancies += traces.contains(other) ? 0 : 1
            }
        }
        return false
    }

    func continues(_ trace: Application.Trace) -> Bool { trace.isContinued(by: name, on: host) }

    /// The traces to remove. Of those that it does not continue, the first that can be removed is enough.
    mutating func candidates(in state: Application, at now: Duration) -> [Application.Trace] {
        guard let own = state.instances[id] else { return [] }
        if joined == nil { silent = Set(state.instances.keys) }
        let (time, revision): (Duration, Int64) = joined ?? (now, own.written)
        joined = (time, revision)
        guard now - time <= window else { return [] }
        silent.subtract(state.instances.filter { $1.written > revision }.keys)
        let earlier: [String: Application.Trace] = state.traces.filter {
            $0.key != id && continues($0.value)
        }
        guard earlier.isEmpty else {
            return earlier.filter { state.instances[$0.key] == nil }.map(\.value)
        }
        guard !hasReplaced else { return [] }
        let expired: [Application.Trace] = silent.compactMap { state.traces[$0] }
        return state.lostInstances.filter {
            expired.contains($0) || Self.host(in: $0.name) ?? $0.name == Self.host(in: name)
        }
    }

    /// Without `--as`, an instance is named `HOST:PID`, and so has another name after a reboot.
    private static func host(in name: String) -> String? {
        guard let colon = name.lastIndex(of: ":"), Int32(name[colon...].dropFirst()) != nil else {
            return nil
        }
        return String(name[...colon])
    }
}
