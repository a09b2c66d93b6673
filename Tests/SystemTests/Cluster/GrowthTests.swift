import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

/// `Scripts/cluster.sh` changes a cluster while clients write to it.
@Suite("A cluster under load", .serialized)
final class GrowthTests {
    private let folder = FileManager.default.temporaryDirectory
        .appendingPathComponent("martlet-growth-\(UUID().uuidString)")

    /// Kills the processes that a failed test has left running.
    deinit {
        let files = try? FileManager.default.contentsOfDirectory(atPath: folder.path)
        for file in files ?? [] where file.hasSuffix(".pid") {
            let text = try? String(contentsOfFile: folder.path + "/" + file, encoding: .utf8)
            if let id = text?.split(separator: " ").first.flatMap({ Int32($0) }) {
                kill(id, SIGKILL)
            }
        }
        try? FileManager.default.removeItem(at: folder)
    }

    /// Runs the script with this base port.
    @discardableResult
    private func cluster(_ arguments: [String], port: Int) throws -> String {
        let script = Repository.url("Scripts/cluster.sh").path
        let programs = ProcessCluster.program("kvctl").deletingLastPathComponent().path
        // Close the descriptors that the test process leaks, because the members would keep them
        // open after the script exits.
        let alone = """
            for file in /proc/$$/fd/*; do
                number=${file##*/}
                if [ "$number" -gt 2 ]; then eval "exec $number>&-"; fi
            done
            exec "$0" "$@"
            """
        let place = ["--dir", folder.path, "--base-port", "\(port)", "--bin", programs]
        let result = try run("bash", ["-c", alone, script] + arguments + place)
        try #require(result.code == 0, "\(arguments): \(result.errors)\(result.output)")
        return result.output
    }

    @Test(
        "a cluster grows from one member to five, replaces members and shrinks to three without losing a write"
    )
    func growth() async throws {
        let port = try Ports.consecutive(50).lowerBound
        let ports = (0..<5).map { port + 10 * $0 }
        try cluster(["up", "--size", "1"], port: port)
        let load = AcknowledgedLoad()
        await load.start(on: ports)
        for change in [
            ["add"], ["add"], ["add"], ["add"], ["replace", "2"], ["replace", "leader"],
            ["remove", "leader"], ["remove", "leader"],
        ] {
            try cluster(change, port: port)
            try await load.wait(for: load.count + 50)
        }
        let acknowledged = await load.stop()

        let left = try cluster(["status"], port: port).split(separator: "\n").dropFirst()
        #expect(left.count == 3)
        for line in left {
            let port = try #require(line.split(separator: ":").last.flatMap { Int($0) })
            let client = try await RawClient.connect(port: port)
            let found = try await client.all(prefix: "load/")
            let lost = acknowledged.filter { found[$0.key] != $0.value }
            #expect(lost.isEmpty, "\(lost.count) of \(acknowledged.count) acknowledged puts lost")
            await client.connection.close()
        }
        try cluster(["down"], port: port)
    }

    @Test(
        "cluster.sh --tls starts and grows a TLS cluster, and prints the client settings",
        .needs(.curl, .etcdctl))
    func secured() throws {
        let port = try Ports.consecutive(30).lowerBound
        try cluster(["up", "--tls", "--size", "2"], port: port)
        try cluster(["add"], port: port)
        try cluster(["replace", "2"], port: port)
        try cluster(["down"], port: port)
        // A restart without the flag keeps TLS.
        try cluster(["up"], port: port)
        let environment = try cluster(["env"], port: port)
        for program in ["kvctl", "etcdctl"] {
            let put = try run("bash", ["-c", "eval \"$0\"; \(program) put a 1", environment])
            #expect(put.output == "OK\n", "\(put)")
        }
        let plain = try run("curl", ["-sS", "http://127.0.0.1:\(port + 1)/"])
        #expect(plain.output.contains("accepts only TLS"), "\(plain)")
        for key in ["ca", "members/n1/member", "members/n2/member"] {
            let attributes = try FileManager.default.attributesOfItem(
                atPath: folder.path + "/tls/\(key).key")
            #expect(attributes[.posixPermissions] as? Int == 0o600)
        }
        try cluster(["down"], port: port)
    }
}
