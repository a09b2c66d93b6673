/// The instances that one instance has seen leave during their turns.
///
/// A supervisor may be about to restart them, and until it does, the store does not show that they
/// are missing. They therefore count as unavailable for a while. A scale-in looks the same, so that
/// wait must end by itself.
struct Vacancies {
    /// Longer than a kubelet's first back-off.
    static let wait: Duration = .seconds(15)
    /// One scale-in takes any number of turns at once. Only bad values keep taking them.
    private static let roundLimit: Int = 3

    /// The wait of the last available instance after a lost turn.
    private let longWait: Duration
    /// An instance whose last status precedes this revision may be the observer's predecessor.
    private var joinedAt: Int64?
    private var ends: [String: (usual: Duration, forLastAvailable: Duration)] = [:]
    /// How often turns were lost since an instance last became up to date.
    private var rounds: Int = 0
    private var lastLoss: Int64 = 0

    init(longWait: Duration) { self.longWait = max(longWait, Self.wait) }

    var deadlines: [Duration] { ends.values.flatMap { [$0.usual, $0.forLastAvailable] } }

    /// If turns keep being lost, the revision of the last one.
    var repeatedLoss: Int64? { rounds >= Self.roundLimit ? lastLoss : nil }

    func count(at now: Duration, isLastAvailable: Bool = false) -> Int {
        ends.values.count { now < (isLastAvailable ? $0.forLastAvailable : $0.usual) }
    }

    mutating func observe(from old: Application, to new: Application, at now: Duration) {
        let joined: Int64 = min(joinedAt ?? .max, new.revision)
        joinedAt = joined
        if new.retry != old.retry {
            ends = [:]
            rounds = 0
        }
        ends = ends.filter { new.instances[$0.key] == nil && now < $0.value.forLastAvailable }
        let hasProgressed: Bool = new.instances.contains {
            $0.value.status.state == .ready && old.instances[$0.key]?.status.state != .ready
        }
        if hasProgressed { rounds = 0 }
        for (id, last) in old.instances where last.status.hasTurn && new.instances[id] == nil {
            guard last.written > joined else { continue }
            if count(at: now) == 0 { rounds += 1 }
            let isTurnLost: Bool = new.turns[id] != nil
            ends[id] = (now + Self.wait, now + (isTurnLost ? longWait : Self.wait))
            lastLoss = last.written
        }
    }
}
