import Foundation
import MartletProcessSupport
import Testing

@Suite("kvctl put --ttl", .serialized)
struct KvctlPutTests {
    @Test("the key is attached to a new lease, and expires with it")
    func expires() async throws {
        let harness = try await KvctlHarness()
        let long = try harness.kvctl("put", "long", "1", "--ttl", "1h", "-w", "json")
        let lease = try #require(long.output.firstMatch(of: /"lease":"(\w+)","ttl":3600/)).1
        #expect(
            try harness.kvctl("lease", "timetolive", String(lease), "--keys").output
                .contains("[long]"))
        let short = try harness.kvctl("put", "short", "1", "--ttl", "4")
        #expect(short.output == "OK\n" && short.errors.contains("kvctl lease keep-alive"))
        try await eventually("the key expires") {
            try harness.kvctl("get", "short").code == 1
        }
        #expect(try harness.kvctl("get", "long").code == 0)
    }

    @Test("a rejected put leaves no lease")
    func rejected() async throws {
        let harness = try await KvctlHarness()
        _ = try harness.kvctl("rules", "set", "port", "integer")
        #expect(try harness.kvctl("put", "port", "many", "--ttl=1h").code == 1)
        #expect(try harness.kvctl("put", "port", "1", "--ttl=0").code == 2)
        #expect(try harness.kvctl("put", "port", "1", "--ttl=1h", "--lease=1").code == 2)
        #expect(try harness.kvctl("put", "port", "1", "--ttl=1h", "--ignore-lease").code == 2)
        #expect(try await harness.client.leaseCount() == 0)
    }
}
