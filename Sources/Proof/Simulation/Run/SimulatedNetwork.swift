import MartletRaftCore

/// Decides which members can reach each other and when their frames arrive.
///
/// Links are directed. Members with links in both directions can hold a connection. Connections are
/// numbered, and a frame sent over an older one never arrives.
struct SimulatedNetwork {
    private(set) var profile: Scenario.NetworkFaultProfile
    private var random: RandomStream
    /// The links that are cut.
    private var cut: Set<Pair> = []
    private var connections: [Pair: UInt64] = [:]
    private var lastArrival: [Pair: Microseconds] = [:]
    /// When the last frame that a fault has delayed arrives, by its sender.
    private(set) var lastDelayedArrival: [Int: Microseconds] = [:]
    private var nextConnection: UInt64 = 1

    struct Pair: Hashable {
        var from: Int
        var to: Int
        /// The pair in a form that is equal for both directions.
        var unordered: Pair { from < to ? self : Pair(from: to, to: from) }
    }

    init(profile: Scenario.NetworkFaultProfile, random: RandomStream) {
        self.profile = profile
        self.random = random
    }

    /// Whether anything sent in this direction arrives.
    func carries(from: Int, to: Int) -> Bool { !cut.contains(Pair(from: from, to: to)) }

    func canConnect(_ a: Int, _ b: Int) -> Bool {
        carries(from: a, to: b) && carries(from: b, to: a)
    }

    func connection(_ a: Int, _ b: Int) -> UInt64? {
        connections[Pair(from: a, to: b).unordered]
    }

    mutating func connect(_ a: Int, _ b: Int) {
        connections[Pair(from: a, to: b).unordered] = nextConnection
        nextConnection += 1
    }

    /// Closes a connection, and returns whether there was one.
    mutating func disconnect(_ a: Int, _ b: Int) -> Bool {
        connections.removeValue(forKey: Pair(from: a, to: b).unordered) != nil
    }

    mutating func cut(from: Int, to: Int) { cut.insert(Pair(from: from, to: to)) }

    mutating func heal(from: Int, to: Int) { cut.remove(Pair(from: from, to: to)) }

    mutating func healAll() { cut.removeAll() }

    /// Stops losing, duplicating and replaying frames. Only latency remains.
    mutating func stopFaults() {
        profile.lossPermille = 0
        profile.duplicationPermille = 0
        profile.replayPermille = 0
        profile.unreliablePermille = 0
    }

    /// Resets the latency and faults to their defaults.
    mutating func speedUp() { profile = Scenario.NetworkFaultProfile() }

    /// Returns the arrival time of each copy of a frame, or none if the frame is lost.
    ///
    /// - Parameters:
    ///   - kind: The frame's first byte.
    ///   - isConsensus: Whether this is a Raft frame, which may be duplicated and replayed. Other
    ///     frames arrive at most once, as over a connection.
    mutating func arrivals(
        from: Int, to: Int, kind: UInt8, isConsensus: Bool, now: Microseconds
    ) -> [Microseconds] {
        guard carries(from: from, to: to), !random.chance(profile.lossPermille) else { return [] }
        var arrival = now + delay()
        if profile.unreliableKinds.contains(kind), random.chance(profile.unreliablePermille) {
            if profile.keepsOrder { return [] }
            arrival += random.draw(0...profile.unreliableMicroseconds)
            lastDelayedArrival[from] = max(arrival, lastDelayedArrival[from] ?? 0)
        }
        let pair = Pair(from: from, to: to)
        if profile.keepsOrder {
            arrival = max(arrival, lastArrival[pair] ?? 0)
            lastArrival[pair] = arrival
            return [arrival]
        }
        guard isConsensus else { return [arrival] }
        var arrivals = [arrival]
        if random.chance(profile.duplicationPermille) { arrivals.append(now + delay()) }
        if random.chance(profile.replayPermille) {
            arrivals.append(now + random.draw(UInt64(100_000)...5_000_000))
        }
        return arrivals
    }

    /// Draws the latency of a frame, or of noticing a connection change.
    mutating func delay() -> Microseconds {
        let longest = max(profile.maxDelayMicroseconds, profile.minDelayMicroseconds)
        return random.draw(profile.minDelayMicroseconds...longest)
    }
}
