import EtcdWire
import Foundation
import KVClient
import KVCore
import MartletProcessSupport
import Testing

@Suite("kvctl space", .serialized)
struct KvctlSpaceTests {
    private func report(_ harness: KvctlHarness, _ arguments: String...) throws -> [String: Any] {
        let result = try run(
            ProcessCluster.program("kvctl").path, ["space", "-w", "json"] + arguments,
            environment: ["MARTLET_ENDPOINTS": harness.cluster.endpoints])
        #expect(result.code == 0, "\(result.errors)")
        return try #require(
            try JSONSerialization.jsonObject(with: Data(result.output.utf8)) as? [String: Any])
    }

    @Test("keys, history and leases add up to the space in use, and prefixes add up to the keys")
    func account() async throws {
        let harness = try await KvctlHarness()
        let client = harness.client
        for number in 0..<700 { _ = try await client.put("logs/\(number)", "0123456789") }
        for number in 0..<100 { _ = try await client.put("app/\(number)", "x") }
        _ = try await client.put("image", String(repeating: "x", count: 300_000))
        for number in 0..<50 { _ = try await client.put("app/1", "\(number)") }
        _ = try harness.kvctl("lease", "grant", "100")

        let before = try report(harness)
        let parts = ["keys", "history", "leases"].map { before[$0] as? Int ?? -1 }
        #expect(parts.allSatisfy { $0 > 0 }, "\(before)")
        #expect(parts[2] == Int(StoreLimits.leaseBytes))
        #expect(parts.reduce(0, +) == before["inUse"] as? Int)
        let status = try await client.status()
        #expect(status.dbSize == status.dbSizeInUse)
        #expect(Int(status.dbSize) == before["inUse"] as? Int)
        let fitting: UInt64 = try #require(status.report.memoryBudgetBytes)
        #expect(status.dbSizeQuota == Int64(min(2 << 30, fitting)))

        let prefixes = try #require(before["prefixes"] as? [[String: Any]])
        #expect(prefixes.map { ($0["prefix"] ?? $0["key"]) as? String } == ["image", "logs/"])
        let others = try #require(before["others"] as? [String: Any])
        let entries = prefixes + [others]
        #expect(entries.reduce(0) { $0 + ($1["bytes"] as? Int ?? 0) } == parts[0])
        #expect(entries.reduce(0) { $0 + ($1["keys"] as? Int ?? 0) } == 801)

        // The suggested compaction frees the predicted number of bytes.
        let remedy = try #require((before["remedies"] as? [[String: Any]])?.first)
        #expect(remedy["frees"] as? Int == parts[1])
        let command = try #require(remedy["command"] as? String)
        let words = command.split(separator: " ").map(String.init)
        #expect(try harness.kvctl(words[1], words[2]).code == 0)
        let after = try report(harness)
        #expect(after["history"] as? Int == 0)
        #expect(after["inUse"] as? Int == parts[0] + parts[2])

        let below = try report(harness, "logs/6")
        #expect((below["others"] as? [String: Any])?["keys"] as? Int == 111)
        #expect(try report(harness, "--summary")["prefixes"] == nil)

        // If a nested prefix is large, only that prefix is suggested for deletion.
        for number in 0..<400 { _ = try await client.put("logs/old/\(number)", "0123456789") }
        let nested = try #require(try report(harness)["remedies"] as? [[String: Any]])
        let commands = nested.compactMap { $0["command"] as? String }
        #expect(commands.contains("kvctl del --prefix logs/old/"), "\(commands)")
        #expect(!commands.contains("kvctl del --prefix logs/"), "\(commands)")
    }

    @Test("a nearly full quota is reported with the commands that free the most space")
    func advice() async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: ["--quota-backend-bytes", "1000000"])
        let client = try await cluster.connect()
        func space(_ format: String) throws -> String {
            try run(
                ProcessCluster.program("kvctl").path,
                ["space", "-w", format, "--endpoints", cluster.endpoints]
            ).output
        }
        _ = try await client.put("a key", String(repeating: "x", count: 300_000))
        #expect(try !space("simple").contains("kvctl"))
        for number in 0..<6 {
            _ = try await client.put("logs/\(number)", String(repeating: "x", count: 100_000))
        }
        for format in ["simple", "table"] {
            let text = try space(format)
            #expect(text.contains("kvctl del --prefix logs/"), "\(text)")
            #expect(text.contains("kvctl del 'a key'"), "\(text)")
            #expect(text.contains("90%"), "\(text)")
        }
        await client.connection.close()
    }
}
