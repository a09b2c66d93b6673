import Foundation
import KVClient
import KVDiscovery
import MartletTestSupport
import NIOHTTP1
import Testing

@testable import MartletAgentCore

@Suite("The indexes of the agent's catalog")
struct InstanceCatalogTests {
    private static let paths: [String] = [
        "catalog/services", "catalog/services?node-meta=rack:1", "catalog/nodes", "catalog/node/a",
        "health/node/b.c", "health/service/web", "health/state/warning", "health/state/critical",
        "health/state/any",
    ]
    private static let names: [String] = [
        "web.service.consul", "x.web.service.consul", "y.web.service.consul", "a.node.consul",
        "c.node.consul", "eu._x.service.consul", "1.0.0.10.in-addr.arpa",
    ]

    private var random: Seeded = Seeded(seed: 1)

    private mutating func pick<Value>(_ values: Value...) -> Value {
        values[random.below(values.count)]
    }

    private mutating func event() -> Etcd.Event {
        var instance: ServiceInstance = ServiceInstance(
            service: pick("web", "Web", "db.eu"), id: pick("1", "2"),
            host: pick("10.0.0.1", "10.0.0.2", "::1"), port: pick(1, 2))
        (instance.node, instance.nodeAddress) = (pick("", "a", "A", "b.c"), pick("", "10.0.0.1"))
        instance.tags = pick([], ["x"], ["X", "x", "z.y"])
        instance.status = pick(.passing, .passing, .warning, .critical)
        instance.checks = pick([], [.init(name: "c", status: instance.status)])
        let node: NodeRecord = NodeRecord(
            address: instance.host, metadata: pick([:], ["rack": "1"]), checks: instance.checks)
        let keys: InstanceKeys = InstanceKeys()
        let record: (String, [UInt8]) = (keys.key(of: instance), InstanceRecord.bytes(of: instance))
        let (key, value): (String, [UInt8]) = pick(
            record, record, record, (record.0, []),
            (NodeRecord.key(of: instance.nodeName, keys), node.bytes),
            (keys.overrideKey(.drain, service: instance.service, id: instance.id), []))
        var event: Etcd.Event = Etcd.Event()
        (event.kv.key, event.kv.value) = (Data(key.utf8), Data(value))
        event.type = pick(.put, .delete)
        return event
    }

    private func query(_ path: String) throws -> CatalogQuery {
        let request: ConsulRequest = ConsulRequest(
            HTTPRequestHead(version: .http1_1, method: .GET, uri: "/v1/" + path), body: nil)
        return try #require(try CatalogQuery(String(path.prefix { $0 != "?" }), request))
    }

    private func body(_ query: CatalogQuery, _ known: KnownInstances) -> String {
        let own: CatalogNode = CatalogNode(name: "me", datacenter: "", record: .init(address: ""))
        return String(
            decoding: query.body(in: CatalogView(known: known, ownNode: own)), as: UTF8.self)
    }

    @Test("changes give the responses of a fresh start, and report each topic that they affect")
    mutating func changes() throws {
        var known: KnownInstances = KnownInstances(keys: InstanceKeys())
        var store: [Data: Etcd.KeyValue] = [:]
        for step in 0..<300 {
            let (event, before): (Etcd.Event, KnownInstances) = (event(), known)
            store[event.kv.key] = event.type == .put ? event.kv : nil
            let state: RangeUpdate = .state(Array(store.values), revision: 0)
            let topics = known.update(with: step % 10 == 0 ? state : .changes([event], revision: 0))
            var fresh: KnownInstances = KnownInstances(keys: InstanceKeys())
            _ = fresh.update(with: state)
            for path in Self.paths {
                let query: CatalogQuery = try query(path)
                let text: String = body(query, known)
                try #require(text == body(query, fresh), "\(path) at step \(step)")
                try #require(
                    topics.isSuperset(of: [query.topic, query.indexTopic])
                        || text == body(query, before),
                    "\(path) at step \(step)")
            }
            let critical: [Int] = try ["any", "critical"].map {
                body(try query("health/state/" + $0), known).components(separatedBy: "critical")
                    .count
            }
            try #require(critical[0] == critical[1])
            for name in Self.names {
                let question: DNSRequest = try DNSRequest(DNSQuery.message(name, .any))
                let responses: [DNSResponse] = [known, fresh].map {
                    DNSZone().resolve(question, $0.catalog)
                }
                try #require(responses[0].code == responses[1].code, "\(name) at step \(step)")
                try #require(Set(responses[0].records) == Set(responses[1].records))
            }
        }
    }

    @Test("a new port affects no list of services, nodes or failed checks")
    func unrelatedTopics() {
        var catalog: InstanceCatalog = InstanceCatalog([
            .init(service: "web", id: "1", host: "h", port: 1)
        ])
        _ = catalog.takeChanges()
        var event: Etcd.Event = Etcd.Event()
        (event.kv.key, event.kv.value) = (Data("/services/web/1".utf8), Data("h:2".utf8))
        catalog.apply(.changes([event], revision: 1))
        #expect(
            catalog.takeChanges() == [.service("web"), .node("h"), .registrations, .everything])
    }

    private func large(_ count: Int) -> [ServiceInstance] {
        (0..<count).map {
            .init(service: "web", id: "\($0)", host: "10.0.0.\($0 % 100)", port: 1 + $0 / 100)
        }
    }

    @Test(
        "a truncated DNS response is a sample that can have any instance",
        arguments: [(DNSRequest.Kind.a, 100), (.srv, 200)])
    func sample(kind: DNSRequest.Kind, distinct: Int) throws {
        let catalog: InstanceCatalog = InstanceCatalog(large(200))
        let question: DNSRequest = try DNSRequest(DNSQuery.message("web.service.consul", kind))
        var zone: DNSZone = DNSZone()
        zone.maxResponseBytes = 512
        var seen: Set<DNSRecord> = []
        for _ in 0..<1_000 where seen.count < distinct {
            let response: DNSResponse = zone.resolve(question, catalog)
            try #require(response.records.count == 32)
            try #require(response.message(to: question, maxBytes: 512)[2] & 2 != 0)
            seen.formUnion(response.records)
        }
        #expect(seen.count == distinct)
    }

    @Test("the cache reads back, and its size limits how often it is written")
    func cache() throws {
        let directory: URL = URL.temporaryDirectory.appending(path: UUID().uuidString)
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        let cache: CatalogCache = CatalogCache(directory: directory.path)
        var known: KnownInstances = KnownInstances(keys: InstanceKeys())
        var loaded: KnownInstances = known
        known.load(cached: large(4_000), nodes: ["a": .init(address: "h")], revision: 7, of: 9)
        let writesPerDay: Double = Duration.seconds(86_400) / cache.write(known)
        let bytes: Int = try Data(contentsOf: directory.appending(path: "instances")).count
        #expect(Double(bytes) * writesPerDay < 10e9)
        cache.load(into: &loaded)
        #expect(loaded.all == known.all && loaded.revision == 7 && loaded.clusterID == 9)
        #expect(loaded.catalog.record(ofNode: "a")?.address == "h")
    }
}
