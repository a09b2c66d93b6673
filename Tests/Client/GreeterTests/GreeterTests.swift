import Configuration
import KVClient
import Testing

@testable import greeter

@Suite("The example service without a cluster") struct GreeterTests {
    @Test("the leader's job fences its writes")
    func announcement() async throws {
        // [unit test]
        let config = ConfigReader(provider: InMemoryProvider(values: ["greeting": "hi"]))
        let hold = LockHandle(name: "election", key: "election/1", fencingToken: 7, leaseID: 1)
        let fenced = KVTransaction(
            if: [.held(hold)], then: [.put("greeter/announcement", "hi", lease: 1)])

        // The job returns once a write shows that it no longer leads.
        try await confirmation { written in
            try await Greeter.announce(config, as: hold) { write in
                #expect(write == fenced)
                written()
                return false
            }
        }
        // [end]
    }
}
