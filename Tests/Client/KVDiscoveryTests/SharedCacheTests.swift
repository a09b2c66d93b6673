import Foundation
import KVClient
import Testing

@testable import KVDiscovery

@Suite("A cache file of several services") struct SharedCacheTests {
    @Test("each service gets its own last instances, and no others")
    func separation() {
        let path = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        defer { unlink(path) }
        func feed(_ service: String) -> ServiceFeed {
            ServiceFeed(service: service, keys: InstanceKeys(), cache: InstanceCache(path: path))
        }
        for (service, id) in [("pay", "1"), ("pay", "2"), ("mail", "3")] {
            var pair = Etcd.KeyValue()
            pair.key = Data("/services/\(service)/\(id)".utf8)
            pair.value = Data("127.0.0.1:80".utf8)
            var online = feed(service)
            _ = online.forgoOverrides()
            _ = online.takeInstances(.state([pair], revision: 1))
        }
        let outage = RangeUpdate.interrupted(KVClientError(.unreachable, cause: "outage"))
        for (service, ids) in [("pay", ["2"]), ("mail", ["3"]), ("web", nil)] {
            var offline = feed(service)
            #expect(offline.takeInstances(outage)?.map(\.id) == ids)
        }
    }
}
