import EtcdWire
import Foundation
import KVCore
import MartletProcessSupport
import Testing

@Suite("doctor and endpoint health as gates", .serialized)
struct HealthGateTests {
    @Test("an alarm fails endpoint health, unless it is ignored")
    func alarm() async throws {
        let harness = try await KvctlHarness()
        let alarm = AlarmRequest(action: .activate, member: 0, kind: .noSpace)
        try await eventually("the cluster version allows alarms") {
            (try? await harness.client.call(.alarm, alarm.encode())) != nil
        }
        let result = try harness.kvctl("endpoint", "health")
        #expect(result.code == 1 && result.errors.contains("Active Alarm(s): NOSPACE"), "\(result)")
        #expect(try harness.kvctl("endpoint", "health", "--ignore-alarms").code == 0)
    }

    @Test("a voter that has never started fails both; a learner does not fail endpoint health")
    func unstarted() async throws {
        let harness = try await KvctlHarness()
        let urls = try Ports.free(2).map { "http://127.0.0.1:\($0)" }
        let added = try harness.kvctl("member", "add", "n1", "--peer-urls", urls[0], "--learner")
        try #require(added.code == 0, "\(added)")
        #expect(added.errors.hasSuffix("initial-cluster-state: existing\n"))
        #expect(added.output.hasSuffix("ETCD_INITIAL_CLUSTER_STATE=\"existing\"\n"))
        #expect(try harness.kvctl("endpoint", "health", "--cluster").code == 0)

        try await eventually("the voter is added") {
            try harness.kvctl("member", "add", "n2", "--peer-urls", urls[1]).code == 0
        }
        let health = try harness.kvctl("endpoint", "health", "--cluster")
        #expect(health.code == 1 && health.output.contains("\(urls[1]) is unhealthy"), "\(health)")
        #expect(health.errors.contains("has never started"))
        let doctor = try harness.kvctl("doctor")
        #expect(doctor.code == 1 && doctor.output.contains("has never started"), "\(doctor)")
    }

    @Test("endpoint hashkv --cluster fails if one member responds for all")
    func sharedAddress() async throws {
        let cluster = try ProcessCluster(size: 2)
        let shared = "--advertise-client-urls=http://127.0.0.1:\(cluster.clientPorts[0])"
        for position in 0..<2 {
            try cluster.start(position, cluster.arguments(position) + [shared])
        }
        try await eventually("both members have published the address") {
            try cluster.control("endpoint", "hashkv", "--cluster").output.count { $0 == "\n" } == 2
        }
        let result = try cluster.control("endpoint", "hashkv", "--cluster")
        #expect(result.code == 1 && result.errors.contains("leads to another member"), "\(result)")
        #expect(try cluster.control("endpoint", "hashkv").code == 0)
    }

    private func expectRunning(
        _ result: (output: String, errors: String, code: Int32), _ text: String
    ) {
        #expect(result.code == 1 && result.output.contains(text), "\(result)")
        #expect(!result.output.contains("start kvserver"), "\(result)")
    }

    @Test("doctor reports a missing or wrong login", .needs(.etcdctl))
    func login() async throws {
        let cluster = try await ProcessCluster.withUsers(size: 1)
        expectRunning(try cluster.control("doctor"), "login is missing or fails")
        expectRunning(
            try cluster.control("doctor", "--user=root:wrong"), "login is missing or fails")
    }

    @Test("doctor reports TLS on one side only")
    func handshake() async throws {
        let cluster = try await KvctlHarness().cluster
        let result = try run(
            ProcessCluster.program("kvctl").path,
            ["doctor", "--endpoints", "https://\(cluster.endpoints)"])
        expectRunning(result, "handshake fails")
        withExtendedLifetime(cluster) {}
    }

    @Test("doctor reports the peers that an empty member waits for", .needs(.curl))
    func bootstrap() async throws {
        let cluster = try ProcessCluster(size: 3)
        try cluster.start(0)
        try await cluster.waitForReadiness(0, saying: "n2")
        let result = try cluster.control("doctor", on: 0)
        expectRunning(result, "waiting to bootstrap")
        #expect(result.output.contains("n2"))
    }
}
