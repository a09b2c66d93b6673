import FoundationEssentials
import KVClient
import Testing

@testable import KVDiscovery

@Suite("Drain and weight overrides") struct OverrideTests {
    private let keys: InstanceKeys = InstanceKeys()
    private let record: String = "/services/web/1"
    private let drain: String = "/services/.override:web:drain:1"
    private let weight: String = "/services/.override:web:weight:1"
    private let plain: ServiceInstance = ServiceInstance(
        service: "web", id: "1", host: "a", port: 1)

    private func pair(_ key: String, _ value: String) -> Etcd.KeyValue {
        var pair: Etcd.KeyValue = Etcd.KeyValue()
        pair.key = Data(key.utf8)
        pair.value = Data(value.utf8)
        return pair
    }

    private func state(_ pairs: KeyValuePairs<String, String>) -> RangeUpdate {
        .state(pairs.map { pair($0.key, $0.value) }, revision: 1)
    }

    private func changes(_ pairs: KeyValuePairs<String, String?>) -> RangeUpdate {
        let events: [Etcd.Event] = pairs.map { key, value in
            var event: Etcd.Event = Etcd.Event()
            event.kv = pair(key, value ?? "")
            event.type = value == nil ? .delete : .put
            return event
        }
        return .changes(events, revision: 2)
    }

    private func text(_ instance: ServiceInstance) -> String {
        String(decoding: InstanceRecord.bytes(of: instance), as: UTF8.self)
    }

    @Test(
        "override keys round-trip and are never parsed as instance keys",
        arguments: ["web", "a:b", "pg/p1", "10.0.0.1:80", "%2F", "é %", "\u{301}x"])
    func keyFormat(name: String) {
        for kind in InstanceKeys.OverrideKind.allCases {
            let key: String = keys.overrideKey(kind, service: name, id: name)
            #expect(keys.place(of: key) == nil)
            #expect(keys.overridePlace(of: key) == .init(service: name, kind: kind, id: name))
        }
        #expect(keys.overrideKey(.drain, service: "web", id: "1") == drain)
    }

    @Test("a drain adds the maintenance check, survives re-registration and ends with its key")
    func draining() throws {
        var directory: ServiceDirectory = ServiceDirectory()
        _ = directory.take(state([record: "a:1"]))
        #expect(directory.take(changes([drain: "upgrade"])) == ["web"])
        let drained: ServiceInstance = try #require(directory.instances(matching: "WEB").first)
        var check: ServiceInstance.Check = .init(
            name: "Service Maintenance Mode", status: .critical)
        (check.id, check.kind, check.notes) = ("_service_maintenance:1", "maintenance", "upgrade")
        #expect(drained.status == .maintenance && drained.checks == [check])
        #expect(directory.take(changes([drain: "upgrade"])).isEmpty)

        #expect(directory.take(changes([record: nil])) == ["web"])
        #expect(directory.names.isEmpty)
        #expect(directory.take(changes([weight: "3", weight: nil])).isEmpty)
        _ = directory.take(changes([record: "a:1"]))
        #expect(directory.instances(of: "web") == [drained])
        #expect(directory.take(changes([drain: nil])) == ["web"])
        #expect(directory.instances(of: "web") == [plain])
    }

    @Test("a weight replaces the passing weight and caps the warning weight")
    func weights() {
        var directory: ServiceDirectory = ServiceDirectory()
        _ = directory.take(state([record: #"{"host":"a","weight":10,"warningWeight":4}"#]))
        for (value, expected): (String?, [Int]) in [
            ("20", [20, 4]), ("2\n", [2, 2]), ("0", [0, 0]), (nil, [10, 4]),
        ] {
            #expect(directory.take(changes([weight: value])) == ["web"])
            #expect(
                directory.instances(of: "web").flatMap { [$0.weight, $0.warningWeight] } == expected
            )
        }
    }

    @Test("an invalid weight is reported and has no effect", arguments: ["", "-1", "65536", "x"])
    func invalidWeight(value: String) {
        var directory: ServiceDirectory = ServiceDirectory()
        _ = directory.take(state([weight: "5", record: "a:1"]))
        #expect(directory.take(changes([weight: value])) == ["web"])
        #expect(directory.instances(of: "web") == [plain])
        #expect(Array(directory.faults.keys) == [weight])
    }

    @Test("malformed override keys are reported, and other keys without a slash are ignored")
    func otherKeys() {
        var directory: ServiceDirectory = ServiceDirectory()
        let wrong: String = "/services/.override:web:pause:1"
        _ = directory.take(state(["/services/.node:n1": "{}", wrong: "", record: "a:1"]))
        #expect(directory.names == ["web"] && directory.instances(of: "web") == [plain])
        #expect(Array(directory.faults.keys) == [wrong])
        #expect(directory.take(changes([wrong: nil])).isEmpty && directory.faults.isEmpty)
    }

    @Test("a record that reflects an override changes nothing, and does not outlast the override")
    func reflected() {
        var directory: ServiceDirectory = ServiceDirectory()
        _ = directory.take(state([drain: "why", weight: "7", record: text(plain)]))
        let effective: ServiceInstance = plain.applying(.init(drainReason: "why", weight: 7))
        let moved: String = "/services/.critical/web/1"
        #expect(directory.take(changes([moved: text(effective), record: nil])).isEmpty)
        #expect(directory.instances(of: "web") == [effective])
        #expect(directory.take(changes([drain: nil, weight: nil])) == ["web"])
        #expect(directory.instances(of: "web") == [plain])
        #expect(directory.take(state([record: text(plain)])).isEmpty)
    }

    @Test("the instance's own maintenance check is neither repeated nor removed")
    func ownMaintenance() {
        var instance: ServiceInstance = plain
        instance.localID = "local"
        var check: ServiceInstance.Check = .init(
            name: "Service Maintenance Mode", status: .critical)
        check.id = "_service_maintenance:local"
        (instance.checks, instance.status) = ([check], .maintenance)
        let drained: ServiceInstance = instance.applying(.init(drainReason: ""))
        #expect(drained.checks == [check])
        #expect(drained.withoutOverride == instance)
    }

    @Test("the cache file keeps a drain until the store contradicts it")
    func cacheFile() throws {
        let path: String =
            FileManager.default.temporaryDirectory.path + "/copy-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let drained: ServiceInstance = plain.applying(.init(drainReason: "why"))
        try InstanceCache(path: path).write([drained])
        var directory: ServiceDirectory = ServiceDirectory(
            try #require(InstanceCache(path: path).read()))
        #expect(directory.instances(of: "web") == [drained])
        #expect(directory.take(state([record: "a:1"])) == ["web"])
        #expect(directory.instances(of: "web") == [plain])
    }

    @Test("a service's first list waits for its overrides")
    func feed() {
        var feed: ServiceFeed = ServiceFeed(service: "web", keys: keys, cache: nil)
        #expect(feed.takeInstances(state([record: "a:1"])) == nil)
        #expect(feed.takeOverrides(state([drain: ""])) == [])
        #expect(feed.takeOverrides(changes([weight: "2"])) == nil)
        #expect(feed.takeOverrides(changes([drain: nil]))?.map(\.weight) == [2])
    }

    @Test("a reader without permission for overrides gets the records as stored")
    func forbiddenOverrides() {
        var feed: ServiceFeed = ServiceFeed(service: "web", keys: keys, cache: nil)
        #expect(feed.forgoOverrides() == nil)
        let stored: ServiceInstance = plain.applying(.init(weight: 7))
        #expect(feed.takeInstances(state([record: text(stored)])) == [stored])
    }
}
