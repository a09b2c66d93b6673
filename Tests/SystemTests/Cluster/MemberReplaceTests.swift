import Foundation
import MartletProcessSupport
import Testing

@Suite("An interrupted member replace", .serialized)
struct MemberReplaceTests {
    @Test("member replace can be resumed after the removal and after the addition")
    func repeated() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let client = try await cluster.connect(2)
        let id = String(try await client.status().header.memberID, radix: 16)
        #expect(cluster.terminate(2) == 0)
        try FileManager.default.removeItem(atPath: cluster.dataDirectory(2))
        let mistyped = try cluster.control(
            "member", "replace", "n7", "--peer-urls=http://127.0.0.1:1")
        #expect(mistyped.errors.contains("Nothing was changed"))
        try await eventually("n2 is removed") {
            try cluster.control("member", "remove", id).code == 0
        }

        func replace(_ flags: String...) async throws -> BackgroundCommand {
            let command = try BackgroundCommand(
                ProcessCluster.program("kvctl"),
                ["--endpoints", cluster.endpoints, "member", "replace", "n2"] + flags,
                in: cluster.directory)
            try await eventually(command.errors) { command.errors.contains("waiting for n2") }
            return command
        }
        let first = try await replace("--peer-urls=http://127.0.0.1:\(cluster.peerPorts[2])")
        first.send(SIGTERM)
        #expect(try await first.exitCode() != 0)
        let second = try await replace()
        #expect(second.output == first.output)
        try cluster.start(2, cluster.arguments(2) + ["--initial-cluster-state=existing"])
        #expect(try await second.exitCode() == 0, "\(second.errors)")
        #expect(try cluster.control("member", "list").output.split(separator: "\n").count == 3)
    }
}
