import KVClient
import MartletTextDecoding

#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// The algorithm that selects an instance.
public enum LoadBalancingStrategy: String, CaseIterable, Sendable {
    /// Selects each instance in turn.
    case roundRobin = "round-robin"
    /// Selects an instance uniformly at random.
    case random
    /// Weighted round robin.
    case weighted
    /// Selects the instance with the fewest connections relative to its weight.
    case leastConnections = "least-connections"
    /// Maps each key to a fixed instance. Adding or removing an instance moves only that instance's
    /// keys.
    case consistentHash = "consistent-hash"
}

/// Selects among the instances of a service. It performs no I/O: the caller reports the outcome of
/// each connection.
public struct ServicePool: Sendable {
    private struct Member {
        var instance: ServiceInstance
        var connections = 0
        var breaker: CircuitBreaker
        /// The counter of smooth weighted round robin. It grows by the weight in each round, and
        /// shrinks when the member is selected.
        var credit = 0
        /// The sequence number of its last selection.
        var lastChoice = 0
        /// The sequence number of the pool's last selection before this member's last outcome.
        var lastOutcome: Int = 0

        var weight: Int { instance.currentWeight }
    }

    /// The algorithm that selects an instance.
    public var strategy: LoadBalancingStrategy
    /// Other zones are used only while every instance in this one is out of service, has weight 0,
    /// has an open breaker or was just tried. Nil treats all zones alike.
    public var zonePreference: ZonePreference?
    private let limits: CircuitBreaker.Limits
    private var members: [Member] = []
    /// The sequence number of the last selection.
    private(set) var choices: Int = 0
    private var random: SeededGenerator

    /// Creates an empty pool.
    public init(
        _ strategy: LoadBalancingStrategy = .roundRobin,
        breaker limits: CircuitBreaker.Limits = CircuitBreaker.Limits(),
        seed: UInt64 = .random(in: 0 ... .max)
    ) {
        self.strategy = strategy
        self.limits = limits
        random = SeededGenerator(seed: seed)
    }

    /// Replaces the instances. Unchanged instances keep their connection count and circuit breaker.
    public mutating func update(_ instances: [ServiceInstance]) {
        let before = Dictionary(
            members.map { ($0.instance.id.exact, $0) }, uniquingKeysWith: { first, _ in first })
        members = instances.filter(\.status.isInService).map { instance in
            guard var member = before[instance.id.exact],
                member.instance.address == instance.address
            else { return Member(instance: instance, breaker: CircuitBreaker(limits)) }
            member.instance = instance
            return member
        }
    }

    /// The instances in service, including those with an open circuit breaker.
    public var instances: [ServiceInstance] { members.map(\.instance) }

    /// An instance's connection count and circuit breaker state.
    public func condition(of id: String) -> (connections: Int, breaker: CircuitBreaker.State)? {
        members.first { $0.instance.id.exact == id.exact }.map {
            ($0.connections, $0.breaker.state)
        }
    }

    // MARK: - Selection

    /// Selects an instance, and counts a connection to it until `release`. Returns nil if none is
    /// left.
    ///
    /// If all circuit breakers are open, one of those instances is still selected: the failure may
    /// be elsewhere, and an attempt costs less than failing the whole service.
    ///
    /// - Parameters:
    ///   - key: the hash key for `consistentHash`, such as a client's address.
    ///   - tried: the IDs of the instances that this request has already tried.
    ///   - now: the current time, for the circuit breakers.
    public mutating func take(
        key: String = "", without tried: Set<String> = [], at now: ContinuousClock.Instant = .now
    ) -> ServiceInstance? {
        take(key: key, at: now) { tried.contains($0.text) }
    }

    /// Like `take(key:without:at:)`, whose set of strings cannot tell all IDs apart.
    package mutating func take(
        key: String, at now: ContinuousClock.Instant = .now, wasTried: (ExactText) -> Bool
    ) -> ServiceInstance? {
        var candidates = members.indices.filter { !wasTried(members[$0].instance.id.exact) }
        let preference: ZonePreference? = zonePreference
        // The zone comes last: a working remote instance is better than a failing local one.
        for isWanted in [
            { $0.weight > 0 }, { $0.breaker.admits(at: now) },
            { preference?.prefers($0.instance) ?? true },
        ] as [(Member) -> Bool] {
            let wanted = candidates.filter { isWanted(members[$0]) }
            if !wanted.isEmpty { candidates = wanted }
        }
        guard let index = choose(candidates, key) else { return nil }
        choices += 1
        members[index].lastChoice = choices
        members[index].connections += 1
        members[index].breaker.begin(at: now)
        return members[index].instance
    }

    private mutating func choose(_ candidates: [Int], _ key: String) -> Int? {
        switch strategy {
        case .roundRobin: return candidates.min { members[$0].lastChoice < members[$1].lastChoice }
        case .random: return candidates.randomElement(using: &random)
        case .weighted: return chooseByCredit(candidates)
        case .leastConnections:
            return candidates.min { left, right in
                let left = members[left]
                let right = members[right]
                // Compares connections / weight without dividing.
                let load = (
                    left.connections * max(right.weight, 1), right.connections * max(left.weight, 1)
                )
                return load.0 == load.1 ? left.lastChoice < right.lastChoice : load.0 < load.1
            }
        case .consistentHash:
            return candidates.max { score(of: $0, on: key) < score(of: $1, on: key) }
        }
    }

    /// Smooth weighted round robin, which interleaves a heavy instance's turns with the others'.
    private mutating func chooseByCredit(_ candidates: [Int]) -> Int? {
        for index in candidates { members[index].credit += max(members[index].weight, 1) }
        guard let chosen = candidates.max(by: { members[$0].credit < members[$1].credit }) else {
            return nil
        }
        members[chosen].credit -= candidates.reduce(0) { $0 + max(members[$1].weight, 1) }
        return chosen
    }

    /// The score for rendezvous hashing, in which the highest score wins. Scores are independent,
    /// so a key moves only if its instance leaves or a new one scores higher. The weighting follows
    /// Schindelhauer and Schomaker.
    private func score(of index: Int, on key: String) -> Double {
        let hash = StableHash.of(members[index].instance.id, key)
        let fraction = (Double(hash >> 11) + 0.5) / Double(1 << 53)
        return -Double(max(members[index].weight, 1)) / log(fraction)
    }

    // MARK: - Outcomes

    /// Records that the instance responded.
    public mutating func succeed(_ id: String) {
        change(id) { [choices] member in
            member.breaker.succeed()
            member.lastOutcome = choices
        }
    }

    /// Records that the instance was unreachable or failed the request.
    public mutating func fail(_ id: String, at now: ContinuousClock.Instant = .now) {
        change(id) { [choices] member in
            member.breaker.fail(at: now)
            member.lastOutcome = choices
        }
    }

    /// Records that the caller gave up on the request with this sequence number.
    ///
    /// That is a failure only if the instance has had no other outcome during the request. One that
    /// responds to others is not hung, and requests that are cancelled together count once.
    mutating func abandon(_ id: String, choice: Int) {
        let isSilent = members.contains {
            $0.instance.id.exact == id.exact && $0.lastOutcome < choice
        }
        if isSilent { fail(id) }
    }

    /// Records that the connection counted by `take` has closed.
    public mutating func release(_ id: String) {
        change(id) { $0.connections = max($0.connections - 1, 0) }
    }

    private mutating func change(_ id: String, _ change: (inout Member) -> Void) {
        guard let index = members.firstIndex(where: { $0.instance.id.exact == id.exact }) else {
            return
        }
        change(&members[index])
    }
}
