import MartletBounds
import MartletRaftCore
import MartletReplica
import Testing

@testable import MartletSimulation

@Suite("Bounds in simulation runs")
struct BoundsTests {
    /// Returns every numeric setting of a member, keyed by its property path.
    private func numbers(in value: Any, _ name: String = "") -> [String: Double] {
        let children = Mirror(reflecting: value).children
        guard !children.isEmpty else {
            let number = (value as? any BinaryInteger).map { Double($0) }
            return number.map { [name: $0] } ?? [:]
        }
        return children.reduce(into: [:]) { all, child in
            let label = name.isEmpty ? child.label! : "\(name).\(child.label!)"
            all.merge(numbers(in: child.value, label)) { first, _ in first }
        }
    }

    /// The settings that no run varies, with the reason for each.
    private let fixed = [
        // The replica sets these from the no-op entry.
        "raft.noOpByteCount", "raft.noOpDigest",
        // These depend on each member's release, which simulated operators change.
        "supportedVersion", "minimumVersion",
        // `Scenario.priorities` draws this for each member.
        "placement.leaderPriority",
        // Rejects a request before it touches any state; `LimitedUserTests` covers each kind.
        "maxRequestBytes",
    ]

    @Test("every numeric setting varies between simulation runs")
    func drawn() {
        var seen: [String: Set<Double>] = [:]
        for seed in 1...400 as ClosedRange<UInt64> {
            for (name, number) in numbers(in: Scenario(seed: seed).settings) {
                seen[name, default: []].insert(number)
            }
        }
        #expect(seen.count > 40)
        #expect(seen.filter { $0.value.count < 3 }.keys.sorted() == fixed.sorted())
    }

    @Test("no exemption may apply in all of 1,000 seeds", arguments: Exemption.allCases)
    func ceilings(exemption: Exemption) {
        #expect(exemption.ceiling.count(among: 1_000) < 990)
    }

    @Test("a reached bound is recorded, and no other bound is")
    func marks() {
        #expect(Bound.allCases.count <= 64, "each bound needs a bit of a 64-bit mask")
        Bound.manyReads.reached()
        #expect(Bound.bounds(of: Bound.reachedBits).contains(.manyReads))
        #expect(Bound.bounds(of: 1 << Bound.quota.rawValue) == [.quota])
    }
}
