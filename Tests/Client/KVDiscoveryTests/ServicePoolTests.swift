import Testing

@testable import KVDiscovery

@Suite("Load balancing") struct ServicePoolTests {
    private let start = ContinuousClock.now

    private func pool(_ strategy: LoadBalancingStrategy, weights: [Int] = [1, 1, 1]) -> ServicePool
    {
        var pool = ServicePool(strategy, seed: 7)
        pool.update(instances(weights))
        return pool
    }

    private func instances(_ weights: [Int]) -> [ServiceInstance] {
        weights.enumerated().map { index, weight in
            var instance = ServiceInstance(
                service: "web", id: "\(index)", host: "10.0.0.\(index)", port: 80)
            instance.weight = weight
            return instance
        }
    }

    /// The selected IDs, in order. Each connection is released immediately.
    private func choices(_ pool: inout ServicePool, _ count: Int, key: String = "") -> [String] {
        (0..<count).compactMap { _ in
            let id = pool.take(key: key, at: start)?.id
            if let id { pool.release(id) }
            return id
        }
    }

    @Test("round robin selects each instance in turn")
    func roundRobin() {
        var pool = pool(.roundRobin)
        #expect(choices(&pool, 6) == ["0", "1", "2", "0", "1", "2"])
    }

    @Test("random selection is uniform, and deterministic for a seed")
    func random() {
        var (pool, twin) = (pool(.random), pool(.random))
        let chosen = choices(&pool, 3_000)
        #expect(chosen == choices(&twin, 3_000))
        for id in ["0", "1", "2"] { #expect((850...1_150).contains(chosen.count { $0 == id })) }
    }

    @Test("weighted selection follows the weights and interleaves the instances")
    func weighted() {
        var pool = pool(.weighted, weights: [5, 1, 1])
        let chosen = choices(&pool, 7)
        #expect(chosen.count { $0 == "0" } == 5 && Set(chosen).count == 3)
        #expect(
            chosen.suffix(2) != ["1", "2"], "a heavy instance's turns are interleaved")
        // Weights may change at any time.
        pool.update(instances([0, 1, 1]))
        #expect(!choices(&pool, 20).contains("0"))
    }

    @Test("least connections selects by connection count relative to weight")
    func leastConnections() {
        var pool = pool(.leastConnections, weights: [2, 1, 1])
        let chosen = (0..<8).compactMap { _ in pool.take(at: start)?.id }
        #expect(chosen.count { $0 == "0" } == 4)
        pool.release("2")
        #expect(pool.take(at: start)?.id == "2")
    }

    @Test("consistent hashing moves only the keys of a removed instance")
    func consistentHash() {
        var pool = pool(.consistentHash, weights: Array(repeating: 1, count: 10))
        let keys = (0..<1_000).map { "user\($0)" }
        func places() -> [String] { keys.compactMap { choices(&pool, 1, key: $0).first } }
        let before = places()
        #expect(before == places())
        #expect(Set(before).count == 10)
        pool.update(instances(Array(repeating: 1, count: 9)))
        let after = places()
        let moved = zip(before, after).filter { $0 != $1 }
        #expect(moved.allSatisfy { $0.0 == "9" } && (50...170).contains(moved.count))
    }

    @Test("a failing instance is excluded, gets one trial after the backoff, and recovers")
    func breaker() {
        var pool = pool(.roundRobin)
        for _ in 0..<3 { pool.fail("1", at: start) }
        #expect(!choices(&pool, 6).contains("1"))
        let later = start + .milliseconds(1_100)
        let chosen = (0..<4).compactMap { _ in pool.take(at: later)?.id }
        #expect(chosen.count { $0 == "1" } == 1, "a half-open breaker admits one trial")
        pool.fail("1", at: later)
        #expect(!(0..<4).contains { _ in pool.take(at: later + .milliseconds(1_100))?.id == "1" })
        #expect((0..<4).contains { _ in pool.take(at: later + .milliseconds(2_100))?.id == "1" })
        pool.succeed("1")
        #expect((0..<6).count { _ in pool.take(at: later)?.id == "1" } == 2)
    }

    @Test("with all breakers open an instance is still selected, except those already tried")
    func allFail() {
        var pool = pool(.roundRobin)
        for id in ["0", "1", "2"] { for _ in 0..<3 { pool.fail(id, at: start) } }
        #expect(pool.take(at: start) != nil)
        #expect(pool.take(without: ["0", "1"], at: start)?.id == "2")
        #expect(pool.take(without: ["0", "1", "2"], at: start) == nil)
    }

    @Test("attempts while all breakers are open do not prolong the pause")
    func briefOutage() throws {
        var pool = pool(.roundRobin)
        for _ in 0..<30 {
            let instance = pool.take(at: start)
            pool.fail(try #require(instance).id, at: start)
        }
        pool.succeed("0")
        let later = (0..<3).compactMap { _ in pool.take(at: start + .seconds(1))?.id }
        #expect(later.sorted() == ["0", "1", "2"])
    }

    @Test("an update drops unavailable instances and keeps the others' connection counts")
    func update() {
        var pool = pool(.leastConnections)
        _ = pool.take(at: start)
        var changed = instances([1, 1])
        changed[1].status = .critical
        pool.update(changed)
        #expect(pool.instances.map(\.id) == ["0"])
        #expect(pool.condition(of: "0")?.connections == 1)
    }
}
