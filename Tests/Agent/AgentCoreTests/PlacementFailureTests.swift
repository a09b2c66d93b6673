import KVDiscovery
import Testing

@testable import AgentCore

@Suite("Failed registrations")
struct PlacementFailureTests {
    private let api = ServiceInstance(service: "api", id: "1", host: "10.0.0.1", port: 80)
    private let web = ServiceInstance(service: "web", id: "1", host: "10.0.0.1", port: 80)

    @Test("failed steps are retried in rotation, after all other steps")
    func turns() {
        var placement = Placement()
        placement.want([api, web], areAll: true)
        for instance in [api, web, api] {
            #expect(placement.next == .put(instance))
            placement.failed(.put(instance), rejection: nil)
        }
        #expect(!placement.isSettled && placement.rejections.isEmpty)
    }

    @Test("a rejected record waits for a retry or a change")
    func rejection() {
        var placement = Placement()
        placement.want([api], areAll: true)
        placement.failed(.put(api), rejection: "rule")
        #expect(placement.next == nil && placement.isSettled)
        placement.retryRejected()
        #expect(placement.next == .put(api))
        let isNew = placement.failed(.put(api), rejection: "rule")
        #expect(!isNew && placement.rejections.map(\.cause) == ["rule"])
        var changed = api
        changed.port = 81
        placement.want([changed], areAll: true)
        #expect(placement.next == .put(changed))
        placement.want([], areAll: true)
        #expect(placement.rejections.isEmpty)
    }
}
