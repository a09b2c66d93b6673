import KVDiscovery
import Testing

@testable import AgentCore

@Suite("Failed registrations")
struct RegistrationFailureTests {
    private let api = ServiceInstance(service: "api", id: "1", host: "10.0.0.1", port: 80)
    private let web = ServiceInstance(service: "web", id: "1", host: "10.0.0.1", port: 80)

    @Test("failed steps are retried in rotation, after all other steps")
    func turns() {
        var registration = RegistrationState()
        registration.setDesired([api, web], isComplete: true)
        for instance in [api, web, api] {
            #expect(registration.next == .put(instance))
            registration.failed(.put(instance), rejection: nil)
        }
        #expect(!registration.isSettled && registration.rejections.isEmpty)
    }

    @Test("a rejected record waits for a retry or a change")
    func rejection() {
        var registration = RegistrationState()
        registration.setDesired([api], isComplete: true)
        registration.failed(.put(api), rejection: "rule")
        #expect(registration.next == nil && registration.isSettled)
        registration.retryRejected()
        #expect(registration.next == .put(api))
        let isNew = registration.failed(.put(api), rejection: "rule")
        #expect(!isNew && registration.rejections.map(\.cause) == ["rule"])
        var changed = api
        changed.port = 81
        registration.setDesired([changed], isComplete: true)
        #expect(registration.next == .put(changed))
        registration.setDesired([], isComplete: true)
        #expect(registration.rejections.isEmpty)
    }
}
