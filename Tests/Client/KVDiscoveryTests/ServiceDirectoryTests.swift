import FoundationEssentials
import KVClient
import Testing

@testable import KVDiscovery

@Suite("Service directory") struct ServiceDirectoryTests {
    private func pair(_ key: String, _ value: String = "") -> Etcd.KeyValue {
        var pair = Etcd.KeyValue()
        pair.key = Data(key.utf8)
        pair.value = Data(value.utf8)
        return pair
    }

    private func event(_ key: String, _ value: String?) -> Etcd.Event {
        var event = Etcd.Event()
        event.kv = pair(key, value ?? "")
        event.type = value == nil ? .delete : .put
        return event
    }

    @Test("keys with different bytes are different instances, with overrides of their own")
    func bytes() {
        let marks = String(repeating: "\u{301}\u{316}", count: 30_000)
        var pairs: [Etcd.KeyValue] = ["caf\u{e9}", "cafe\u{301}", marks, marks + "\u{301}", "", ""]
            .enumerated().map { pair("/services/web/" + $1, "h:\($0 + 1)") }
        pairs[4].key.append(0xfe)
        pairs[5].key.append(0xff)
        var directory = ServiceDirectory()
        _ = directory.take(
            .state(pairs + [pair("/services/a/\u{e9}"), pair("/services/a/e\u{301}")], revision: 1))
        #expect(!directory.faults.isEmpty)
        for (index, instance) in directory.instances(of: "web").enumerated() {
            #expect(directory.instances(of: "web").count(where: \.status.isInService) == 6 - index)
            let key: String = directory.keys.overrideKey(.drain, service: "web", id: instance.id)
            #expect(directory.take(.changes([event(key, "")], revision: 2)) == ["web"])
        }
        _ = directory.take(.changes([event("/services/web/caf\u{e9}", nil)], revision: 3))
        #expect(directory.instances(of: "web").map(\.port).sorted() == [2, 3, 4, 5, 6])
    }

    private func node(_ status: String?, at address: String = "h") -> Etcd.Event {
        let check: String? =
            status == "maintenance"
            ? #"{"id":"_node_maintenance","kind":"maintenance","status":"critical"}"#
            : status.map { #"{"id":"disk","status":"\#($0)"}"# }
        return event(
            "/services/.node:n", #"{"nodeAddress":"\#(address)","checks":[\#(check ?? "")]}"#)
    }

    @Test(
        "a node's record decides its health, whatever an instance's copy says",
        arguments: ServiceInstance.Status.allCases, ServiceInstance.Status.allCases)
    func nodeHealth(own: ServiceInstance.Status, copied: ServiceInstance.Status) throws {
        var instance = ServiceInstance(service: "web", id: "1", host: "h", port: 1)
        (instance.node, instance.nodeAddress, instance.status) = ("n", "h", own)
        let health: NodeHealth = try #require(
            InstanceRecord.nodeHealth(Array(node(copied.rawValue).kv.value)))
        instance = instance.applying(nodeChecks: health.checks)
        var directory = ServiceDirectory()
        let value = String(decoding: InstanceRecord.bytes(of: instance), as: UTF8.self)
        _ = directory.take(
            .state(
                [pair(directory.keys.key(of: instance), value), node(nil, at: "other").kv],
                revision: 1))
        #expect(directory.instances(of: "web").map(\.status) == [max(own, copied)])
        for status: ServiceInstance.Status? in [nil, .maintenance, .warning, .critical, .passing] {
            #expect(directory.take(.changes([node(status?.rawValue)], revision: 2)) == ["web"])
            #expect(directory.instances(of: "web").map(\.status) == [max(own, status ?? .passing)])
            #expect(directory.instances(of: "web").map(\.checks.count) == [status == nil ? 0 : 1])
        }
    }

    @Test("applying an update returns the services that changed")
    func changes() {
        var directory = ServiceDirectory()
        let all = [
            pair("/services/db/1", "a:1"), pair("/services/web/1", "b:1"),
            pair("/other/x/y", "c:1"),
        ]
        #expect(directory.take(.state(all, revision: 1)) == ["db", "web"])
        #expect(directory.names == ["db", "web"])
        #expect(directory.take(.state(all, revision: 2)).isEmpty)
        #expect(directory.take(.changes([event("/services/web/1", "b:1")], revision: 3)).isEmpty)
        #expect(directory.take(.changes([event("/services/web/2", "b:2")], revision: 4)) == ["web"])
        #expect(directory.instances(of: "web").map(\.address) == ["b:1", "b:2"])
        #expect(directory.take(.changes([event("/services/db/1", nil)], revision: 5)) == ["db"])
        #expect(directory.names == ["web"])
        #expect(directory.take(.state([], revision: 6)) == ["web"])
    }

    @Test("an instance that becomes critical is listed once, with its new status")
    func move() {
        var directory = ServiceDirectory()
        _ = directory.take(.state([pair("/services/web/1", "b:1")], revision: 1))
        let move = [event("/services/web/1", nil), event("/services/.critical/web/1", "b:1")]
        #expect(directory.take(.changes(move, revision: 2)) == ["web"])
        #expect(directory.instances(of: "web").map(\.status) == [.critical])
    }

    @Test("an invalid value drops only its own instance, and is reported")
    func faults() {
        var directory = ServiceDirectory()
        let all = [pair("/services/web/1", "b:1"), pair("/services/web/2", "{")]
        _ = directory.take(.state(all, revision: 1))
        #expect(directory.instances(of: "web").map(\.id) == ["1"])
        #expect(directory.faults.keys.sorted() == ["/services/web/2"])
        _ = directory.take(.changes([event("/services/web/2", "b:2")], revision: 2))
        #expect(directory.faults.isEmpty && directory.instances(of: "web").count == 2)
    }

    @Test(
        "names that would corrupt the key layout are rejected",
        arguments: ["", "a/b", ".critical", "a b", "a\n"])
    func names(name: String) {
        #expect(InstanceKeys.fault(inName: name) != nil)
        #expect(InstanceKeys.fault(inName: "web.v1-é") == nil)
    }

    @Test("the cache file round-trips and skips a malformed line")
    func copy() throws {
        let path =
            FileManager.default.temporaryDirectory.path + "/copy-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let copy = InstanceCache(path: path)
        #expect(copy.read() == nil)
        var instances = [
            ServiceInstance(service: "web", id: "a\"b", host: "::1", port: 1),
            ServiceInstance(service: "web", id: "c", host: "h", port: 2),
        ]
        instances[1].status = .critical
        try copy.write(instances)
        #expect(copy.read() == instances)
        let text = try Data(contentsOf: URL(filePath: path))
        try (text + Data("\"/services/web/d\" {\n".utf8)).write(to: URL(filePath: path))
        #expect(copy.read() == instances)
    }
}
