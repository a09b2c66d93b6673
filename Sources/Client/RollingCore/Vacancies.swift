/// The instances that one instance has seen leave (rule 1).
///
/// A supervisor may be about to replace them, and until it does, the store does not show that they
/// are missing. They therefore count as unavailable for a while: for every instance if they left in
/// their turns, and otherwise for the last available one. A scale-in looks the same, so that wait
/// must end by itself.
struct Vacancies {
    private struct Vacancy {
        let end: Duration
        let endForLastAvailable: Duration
        let hadTurn: Bool
    }

    /// Longer than a kubelet's first back-off.
    static let wait: Duration = .seconds(15)
    /// One scale-in takes any number of turns at once. Only bad values keep taking them.
    private static let roundLimit: Int = 3

    /// The wait of the last available instance after a lost turn, or if its own turn would leave
    /// a balancer without any instance.
    private let longWait: Duration
    private let withdrawsInTurn: Bool
    /// An instance whose last status precedes this revision may be the observer's predecessor.
    private var joinedAt: Int64?
    /// The only instance that the observer found, unless that one awaited a replacement. If it
    /// leaves soon, the observer has replaced it.
    private var predecessor: (id: String, until: Duration)?
    /// The present instances that have been available. Another one's departure takes nothing away.
    private var haveServed: Set<String> = []
    private var ends: [String: Vacancy] = [:]
    /// How often turns were lost since an instance last became up to date, or a change stopped.
    private var rounds: Int = 0
    private var lastLoss: Int64 = 0

    init(_ policy: ProgramPolicy) {
        longWait = max(policy.readyTimeout, Self.wait)
        withdrawsInTurn = policy.withdrawsInTurn
    }

    var deadlines: [Duration] { ends.values.flatMap { [$0.end, $0.endForLastAvailable] } }

    /// If turns keep being lost, the revision of the last one.
    var repeatedLoss: Int64? { rounds >= Self.roundLimit ? lastLoss : nil }

    func count(at now: Duration, isLastAvailable: Bool = false) -> Int {
        ends.values.count { now < (isLastAvailable ? $0.endForLastAvailable : $0.end) }
    }

    func includesTurn(at now: Duration) -> Bool {
        ends.values.contains { $0.hadTurn && now < $0.endForLastAvailable }
    }

    mutating func observe(from old: Application, to new: Application, at now: Duration) {
        if joinedAt == nil, new.instances.count == 1, let (id, only) = new.instances.first,
            only.status.state != .starting, only.status.awaitsReplacement != true
        {
            predecessor = (id, now + longWait)
        }
        let joined: Int64 = min(joinedAt ?? .max, new.revision)
        joinedAt = joined
        if new.retry != old.retry {
            ends = [:]
            rounds = 0
        }
        ends = ends.filter { new.instances[$0.key] == nil && now < $0.value.endForLastAvailable }
        let hasProgressed: Bool = new.instances.contains {
            $0.value.status.state == .ready && old.instances[$0.key]?.status.state != .ready
        }
        // The losses that have stopped one change must not count against its fix.
        let hasStopped: Bool = new.failure != nil && new.failureWritten != old.failureWritten
        if hasProgressed || hasStopped { rounds = 0 }
        for (id, last) in old.instances where new.instances[id] == nil {
            let hadTurn: Bool = last.status.hasTurn && last.written > joined
            if hadTurn {
                if count(at: now) == 0 { rounds += 1 }
                lastLoss = last.written
            } else if !haveServed.contains(id) {
                continue
            } else if let predecessor, predecessor.id == id, now < predecessor.until {
                continue
            }
            let waitsLong: Bool = withdrawsInTurn || (hadTurn && new.turns[id] != nil)
            ends[id] = Vacancy(
                end: hadTurn ? now + Self.wait : now,
                endForLastAvailable: now + (waitsLong ? longWait : Self.wait), hadTurn: hadTurn)
        }
        haveServed = Set(
            new.instances.filter { $1.status.available || haveServed.contains($0) }.keys)
    }
}
