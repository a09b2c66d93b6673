import Bounds
import RaftCore
import Replica
import Testing

@testable import Simulation

@Suite("Bounds in worlds")
struct BoundsTests {
    /// All numbers that a member is set up with, by their names.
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

    /// What worlds leave as it is, and why.
    private let fixed = [
        // A property of the no-op, which the replica sets.
        "raft.noOpByteCount", "raft.noOpDigest",
        // That of each member's program, which operators change.
        "supportedVersion",
        // Drawn for each member, in `Scenario.priorities`.
        "placement.leaderPriority",
        // Rejects a request before it touches any state; `LimitedUserTests` covers each kind.
        "maxRequestBytes",
    ]

    @Test("each number that a member is set up with differs from world to world")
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

    @Test("a bound that was reached is known, and no other")
    func marks() {
        #expect(Bound.allCases.count <= 64, "each has a bit")
        Bound.manyReads.reached()
        #expect(Bound.bounds(of: Bound.reachedBits).contains(.manyReads))
        #expect(Bound.bounds(of: 1 << Bound.quota.rawValue) == [.quota])
    }
}
