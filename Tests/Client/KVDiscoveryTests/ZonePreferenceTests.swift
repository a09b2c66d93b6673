import Testing

@testable import KVDiscovery

@Suite("Zone preference") struct ZonePreferenceTests {
    private let start: ContinuousClock.Instant = .now
    private let all: [ServiceInstance] = [("a1", "a"), ("a2", "a"), ("b1", "b"), ("none", "")].map {
        var instance = ServiceInstance(service: "web", id: $0, host: $0, port: 80)
        instance.zone = $1
        return instance
    }

    private func pool(_ strategy: LoadBalancingStrategy = .roundRobin) throws -> ServicePool {
        var pool: ServicePool = ServicePool(strategy, seed: 7)
        pool.zonePreference = try ZonePreference("a")
        pool.update(all)
        return pool
    }

    private func chosen(
        _ pool: inout ServicePool, without tried: Set<String> = [], after time: Duration = .zero
    ) -> Set<String> {
        Set((0..<40).compactMap { pool.take(key: "\($0)", without: tried, at: start + time)?.id })
    }

    @Test("every strategy stays in the zone", arguments: LoadBalancingStrategy.allCases)
    func local(strategy: LoadBalancingStrategy) throws {
        var pool: ServicePool = try pool(strategy)
        #expect(chosen(&pool) == ["a1", "a2"])
        #expect(chosen(&pool, without: ["a1"]) == ["a2"])
        #expect(chosen(&pool, without: ["a1", "a2"]) == ["b1", "none"])
        pool.zonePreference = nil
        #expect(chosen(&pool).isSuperset(of: ["b1", "none"]))
    }

    @Test("drained and weightless local instances yield to other zones")
    func unavailable() throws {
        var instances: [ServiceInstance] = all
        instances[0] = all[0].applying(InstanceOverride(drainReason: ""))
        let preference: ZonePreference = try ZonePreference("a")
        #expect(preference.select(from: instances).map(\.id) == ["a2"])
        instances[1].weight = 0
        #expect(preference.select(from: instances) == instances)
        var pool: ServicePool = try pool()
        pool.update(instances)
        #expect(chosen(&pool) == ["b1", "none"])
    }

    @Test("open breakers move traffic away, and a successful trial brings it back")
    func breakers() throws {
        var pool: ServicePool = try pool()
        for id in ["a1", "a2"] { for _ in 0..<3 { pool.fail(id, at: start) } }
        #expect(chosen(&pool) == ["b1", "none"])
        #expect(pool.take(at: start + .seconds(1))?.id == "a1")
        pool.succeed("a1")
        #expect(chosen(&pool, after: .seconds(1)) == ["a1", "a2"])
    }

    @Test("invalid names are rejected", arguments: ["", "a b", "-a", "zürich", "a\n"])
    func invalid(name: String) {
        let error = #expect(throws: ZonePreference.InvalidZone.self) { try ZonePreference(name) }
        #expect(error?.description.contains("such as eu-west-1a") == true)
        #expect(error?.description.contains("\n") == false)
    }

    @Test("the zone is one optional property of the record")
    func record() throws {
        let place = try #require(InstanceKeys().place(of: "/services/web/a1"))
        let bytes: [UInt8] = InstanceRecord.bytes(of: all[0])
        #expect(try InstanceReader.read(place, value: bytes) == all[0])
        var plain: ServiceInstance = all[0]
        plain.zone = ""
        #expect(
            String(decoding: bytes, as: UTF8.self).replacing(#","zone":"a""#, with: "")
                == String(decoding: InstanceRecord.bytes(of: plain), as: UTF8.self))
        // Released readers skipped this property, whatever its type.
        let foreign: [UInt8] = Array(#"{"host":"a1","port":80,"zone":{"id":1}}"#.utf8)
        #expect(try InstanceReader.read(place, value: foreign) == plain)
    }
}
