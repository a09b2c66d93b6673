import Foundation
import KVClient
import MartletProcessSupport
import Testing

@Suite("Backups without a quorum")
struct BackupQuorumTests {
    @Test("every form fails, or on request saves the member with the most writes and warns")
    func withoutQuorum() async throws {
        let harness: KvctlHarness = try await KvctlHarness(size: 5)
        let cluster: ProcessCluster = harness.cluster
        let file: String = harness.path("backup")
        let healthy = try harness.kvctl("snapshot", "save", file, "--require-quorum")
        #expect(healthy.code == 0 && !healthy.errors.contains("warning"), "\(healthy)")

        // The first endpoint misses a write, and returns when no leader is left to send it.
        cluster.kill9(0)
        let client: KVClient = try cluster.makeClient()
        let revision: Int64 = try await client.put("k", "v").header.revision
        _ = try await client.checkHealth(at: 1)
        for position in 2..<5 { cluster.kill9(position) }
        try await eventually("no leader") { try await client.status(at: 1).leader == 0 }
        try cluster.start(0)
        try await eventually("it responds") { (try? await client.status(at: 0)) != nil }
        try #require(try await client.status(at: 0).header.revision < revision)
        await client.shutdown()

        // Each command waits this long for a quorum. Those that then ask a member need more room.
        let timeout: String = "--command-timeout=1s"
        let longer: String = "--command-timeout=4s"
        for verb in ["save", "export"] {
            try FileManager.default.removeItem(atPath: file)
            let strict = try harness.kvctl("snapshot", verb, file, timeout)
            #expect(strict.code == 1 && !FileManager.default.fileExists(atPath: file), "\(strict)")
            #expect(strict.errors.contains("--no-require-quorum"), "\(strict)")
            let saved = try harness.kvctl("snapshot", verb, file, "--no-require-quorum", longer)
            #expect(saved.code == 0 && saved.errors.contains("may lack recent writes"), "\(saved)")
            let status: String = try harness.kvctl("snapshot", "status", file, "-w", "json").output
            #expect(status.contains("\"revision\":\(revision),"), "\(status)")
        }
        #expect(
            try harness.kvctl("snapshot", "save", "--dir", harness.path("d"), timeout).code == 1)
        #expect(try harness.kvctl("member", "replace", "n4", longer).errors.contains("restore"))
    }
}
