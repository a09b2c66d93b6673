import KVClient
import Glibc

/// How an instance is chosen.
public enum PickStrategy: String, CaseIterable, Sendable {
    /// One after the other.
    case roundRobin = "round-robin"
    /// Any.
    case random
    /// One after the other, each as often as its weight says.
    case weighted
    /// The one with the fewest connections for its weight.
    case leastConnections = "least-connections"
    /// The same one for the same key, as long as it is there; other keys stay where they are when instances
    /// come and go.
    case consistentHash = "consistent-hash"
}

/// The instances of a service, of which one at a time is chosen. A value without I/O: whoever connects tells it
/// how that went.
public struct ServicePool: Sendable {
    private struct Member {
        var instance: ServiceInstance
        var connections = 0
        var breaker: Breaker
        /// Grows by the weight with each choice, and is paid back when the member is chosen.
        var credit = 0
        /// When it was chosen last, as a count of choices.
        var lastChoice = 0

        var weight: Int { instance.currentWeight }
    }

    /// How an instance is chosen.
    public var strategy: PickStrategy
    /// Other zones are used only while every instance in this one is out of service, has weight 0,
    /// has an open breaker or was just tried. Nil treats all zones alike.
    public var zonePreference: ZonePreference?
    private let limits: Breaker.Limits
    private var members: [Member] = []
    private var choices = 0
    private var random: Scatter

    /// An empty pool.
    public init(
        _ strategy: PickStrategy = .roundRobin, breaker limits: Breaker.Limits = Breaker.Limits(),
        seed: UInt64 = .random(in: 0 ... .max)
    ) {
        self.strategy = strategy
        self.limits = limits
        random = Scatter(seed: seed)
    }

    /// Replaces the instances. Those that stay keep their connections and their breaker.
    public mutating func update(_ instances: [ServiceInstance]) {
        let before = Dictionary(
            members.map { ($0.instance.id, $0) }, uniquingKeysWith: { first, _ in first })
        members = instances.filter(\.status.isInService).map { instance in
            guard var member = before[instance.id], member.instance.address == instance.address
            else { return Member(instance: instance, breaker: Breaker(limits)) }
            member.instance = instance
            return member
        }
    }

    /// The instances that may be chosen, open breakers included.
    public var instances: [ServiceInstance] { members.map(\.instance) }

    /// What is known of an instance here: its connections, and its breaker.
    public func condition(of id: String) -> (connections: Int, breaker: Breaker.State)? {
        members.first { $0.instance.id == id }.map { ($0.connections, $0.breaker.state) }
    }

    // MARK: - Choosing

    /// Chooses an instance and counts a connection to it, until `release`. Nil if there is none left.
    ///
    /// Where all breakers are open, one of those instances is chosen all the same: the fault may be elsewhere,
    /// and a try costs less than a service that is given up.
    ///
    /// - Parameters:
    ///   - key: what `consistentHash` goes by, such as a user's address.
    ///   - tried: the ids of instances that failed just now.
    public mutating func take(
        key: String = "", without tried: Set<String> = [], at now: ContinuousClock.Instant = .now
    ) -> ServiceInstance? {
        var candidates = members.indices.filter { !tried.contains(members[$0].instance.id) }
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
                let (left, right) = (members[left], members[right])
                // Compares connections / weight without dividing.
                let load = (
                    left.connections * max(right.weight, 1), right.connections * max(left.weight, 1)
                )
                return load.0 == load.1 ? left.lastChoice < right.lastChoice : load.0 < load.1
            }
        case .consistentHash:
            return candidates.max { claim(of: $0, on: key) < claim(of: $1, on: key) }
        }
    }

    /// Spreads the choices of a heavy instance evenly between those of the others.
    private mutating func chooseByCredit(_ candidates: [Int]) -> Int? {
        for index in candidates { members[index].credit += max(members[index].weight, 1) }
        guard let chosen = candidates.max(by: { members[$0].credit < members[$1].credit }) else {
            return nil
        }
        members[chosen].credit -= candidates.reduce(0) { $0 + max(members[$1].weight, 1) }
        return chosen
    }

    /// Each instance makes a claim on each key that depends on nobody else, and the highest wins: so a key moves
    /// only if its own instance goes, or a new one claims it. Weighted as by Schindelhauer and Schomaker.
    private func claim(of index: Int, on key: String) -> Double {
        let hash = TextHash.of(members[index].instance.id, key)
        let fraction = (Double(hash >> 11) + 0.5) / Double(1 << 53)
        return -Double(max(members[index].weight, 1)) / log(fraction)
    }

    // MARK: - How it went

    /// The instance answered.
    public mutating func succeed(_ id: String) {
        change(id) { $0.breaker.succeed() }
    }

    /// The instance couldn't be reached, or didn't do its work.
    public mutating func fail(_ id: String, at now: ContinuousClock.Instant = .now) {
        change(id) { $0.breaker.fail(at: now) }
    }

    /// The connection that `take` counted is over.
    public mutating func release(_ id: String) {
        change(id) { $0.connections = max($0.connections - 1, 0) }
    }

    private mutating func change(_ id: String, _ change: (inout Member) -> Void) {
        guard let index = members.firstIndex(where: { $0.instance.id == id }) else { return }
        change(&members[index])
    }
}
