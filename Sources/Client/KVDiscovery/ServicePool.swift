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
        var breaker: CircuitBreaker {
            didSet { isBreakerClosed = if case .closed = breaker.state { true } else { false } }
        }
        /// Asking the breaker itself copies the member.
        var isBreakerClosed: Bool = true
        /// The counter of smooth weighted round robin. It grows by the weight in each round, and
        /// shrinks when the member is selected.
        var credit = 0
        /// The sequence number of its last selection.
        var lastChoice = 0
        /// The sequence number of the pool's last selection before this member's last outcome.
        var lastOutcome: Int = 0
        var weight: Int = 0
    }

    /// The algorithm that selects an instance.
    public var strategy: LoadBalancingStrategy
    /// Other zones are used only while every instance in this one is out of service, has weight 0,
    /// has an open breaker or was just tried. Nil treats all zones alike.
    public var zonePreference: ZonePreference?
    private let limits: CircuitBreaker.Limits
    /// A selection visits every member, so it reads single properties: a copy of one costs far more.
    private var members: [Member] = []
    /// The members' indices by ID.
    private var positions: [ExactText: Int] = [:]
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
        members = instances.filter(\.status.isInService).map { instance in
            var member = Member(instance: instance, breaker: CircuitBreaker(limits))
            if let index = positions[instance.id.exact],
                members[index].instance.address == instance.address
            {
                member = members[index]
                member.instance = instance
            }
            member.weight = instance.currentWeight
            return member
        }
        positions = Dictionary(
            members.indices.map { (members[$0].instance.id.exact, $0) }, uniquingKeysWith: min)
    }

    /// The instances in service, including those with an open circuit breaker.
    public var instances: [ServiceInstance] { members.map(\.instance) }

    /// An instance's connection count and circuit breaker state.
    public func condition(of id: String) -> (connections: Int, breaker: CircuitBreaker.State)? {
        positions[id.exact].map { (members[$0].connections, members[$0].breaker.state) }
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
        take(
            key: key,
            excluding: tried.isEmpty ? [] : Set(positions.keys.filter { tried.contains($0.text) }),
            at: now)
    }

    /// Like `take(key:without:at:)`, whose set of strings cannot tell all IDs apart.
    package mutating func take(
        key: String, excluding tried: Set<ExactText>, at now: ContinuousClock.Instant = .now
    ) -> ServiceInstance? {
        var candidates: [Int] = Array(members.indices)
        if !tried.isEmpty { candidates.removeAll { tried.contains(members[$0].instance.id.exact) } }
        func prefer(_ isWanted: (Int) -> Bool) {
            let wanted: [Int] = candidates.filter(isWanted)
            if !wanted.isEmpty { candidates = wanted }
        }
        prefer { members[$0].weight > 0 }
        prefer { members[$0].isBreakerClosed || members[$0].breaker.admits(at: now) }
        // The zone comes last: a working remote instance is better than a failing local one.
        if let zonePreference { prefer { zonePreference.prefers(members[$0].instance) } }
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
                // Compares connections / weight without dividing.
                let load = (
                    members[left].connections * max(members[right].weight, 1),
                    members[right].connections * max(members[left].weight, 1)
                )
                return load.0 == load.1
                    ? members[left].lastChoice < members[right].lastChoice : load.0 < load.1
            }
        case .consistentHash:
            return candidates.map { (index: $0, score: score(of: $0, on: key)) }.max {
                $0.score < $1.score
            }?.index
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
        if let index = positions[id.exact], members[index].lastOutcome < choice { fail(id) }
    }

    /// Records that the connection counted by `take` has closed.
    public mutating func release(_ id: String) {
        change(id) { $0.connections = max($0.connections - 1, 0) }
    }

    private mutating func change(_ id: String, _ change: (inout Member) -> Void) {
        if let index = positions[id.exact] { change(&members[index]) }
    }
}
