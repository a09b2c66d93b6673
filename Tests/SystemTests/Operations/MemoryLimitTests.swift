import Foundation
import MartletProcessSupport
import Testing

@testable import KVServer

@Suite("A memory limit below the quota")
struct MemoryLimitTests {
    /// The default would fit the limit.
    private static let quota: String = "--quota-backend-bytes=2147483648"

    @Test("lowers the default quota", .needs(.python3), arguments: ["full", "larger", "history"])
    func defaultQuota(scenario: String) throws {
        try PythonScript.check("cluster/memory.py", [scenario, PythonScript.programs])
    }

    @Test("holds the quota that it is said to fit", arguments: [UInt64(128), 256, 512, 4_096])
    func requirement(mebibytes: UInt64) throws {
        for limitsMappings in [false, true] {
            let limit = MemoryLimit(
                bytes: mebibytes << 20, source: "test", limitsMappings: limitsMappings)
            let clients: Int = limit.defaultClientBytes
            let needed: UInt64? = limit.requirement(
                quotaBytes: limit.dataBytes(beside: clients), clientBytes: clients)
            #expect(try #require(needed) <= limit.residentBytes)
        }
    }

    @Test(
        "is found in cgroup files",
        arguments: [
            ("0::/\n", ["memory.max": "500\n"], [500]),
            ("0::/a/b:c\n", ["a/memory.max": "300\n", "a/b:c/memory.max": "max\n"], [300]),
            ("0::/a/b:c\n", ["a/b:c/memory.max": "200\n"], [200]),
            ("5:cpu:/x\n4:memory:/docker/1\n0::/\n", ["memory/memory.limit_in_bytes": "7\n"], [7]),
            ("4:cpu,memory:/a\n", ["memory/a/memory.limit_in_bytes": "8\n"], [8]),
            ("", [:], []),
        ] as [(String, [String: String], [UInt64])])
    func cgroups(membership: String, files: [String: String], expected: [UInt64]) {
        let limits = MemoryLimit.cgroupLimits { path in
            path == "/proc/self/cgroup"
                ? membership : files[String(path.trimmingPrefix("/sys/fs/cgroup/"))] ?? ""
        }
        #expect(limits.map(\.bytes) == expected)
    }

    @Test("on a follower triggers a compaction, although the leader has no limit")
    func follower() async throws {
        let limit = #"if [ "$3" = n1 ]; then ulimit -d 400000; fi; exec "$@""#
        let cluster = try ProcessCluster(size: 2, launcher: ["/bin/bash", "-c", limit, "bash"])
        try cluster.start(0)
        // The long election timeout keeps this member a follower.
        try cluster.start(1, cluster.arguments(1) + ["--election-timeout=30000", Self.quota])
        try await cluster.waitUntilServing()
        let client = try await cluster.connect(1)
        let value = [UInt8](repeating: 7, count: 1_000_000)
        for _ in 0..<55 { try await client.put("key", bytes: value) }
        await client.connection.close()
        try await eventually(cluster.log(1)) {
            try cluster.control("get", "key", "--rev=2", "--keys-only", on: 0).errors.contains(
                "compacted")
        }
        #expect(cluster.log(1).contains("low on memory"))
        #expect(!cluster.log(0).contains("low on memory"))
    }

    @Test("is reported, and history is compacted before it is reached, also across a restart")
    func rlimit() async throws {
        let limit: String = #"ulimit -d 400000 && exec "$@" "# + Self.quota
        let cluster = try await ProcessCluster.started(
            size: 1, launcher: ["/bin/bash", "-c", limit, "bash"])
        #expect(cluster.log(0).contains("the memory limit is too low for the space quota"))
        let doctor = try run(
            ProcessCluster.program("kvctl").path, ["doctor", "--endpoints", cluster.endpoints])
        #expect(doctor.output.contains("its memory limit of 410 MB"), "\(doctor.output)")
        let client = try await cluster.connect()
        let value = [UInt8](repeating: 7, count: 1_000_000)
        for _ in 0..<450 {
            // Writes are rejected while a snapshot keeps compacted history in memory.
            try await eventually("\(cluster.log(0))") {
                (try? await client.put("key", bytes: value)) != nil
            }
        }
        #expect(try await client.version(of: "key") >= 450)
        await client.connection.close()
        cluster.kill9(0)
        try cluster.start(0)
        try await cluster.waitUntilServing()
    }
}
