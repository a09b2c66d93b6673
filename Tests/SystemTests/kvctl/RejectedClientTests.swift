import Foundation
import MartletProcessSupport
import Testing

@Suite("kvctl after a rejection", .needs(.etcdctl))
struct RejectedClientTests {
    @Test("every command that keeps files survives a revoked permission, but not at its start")
    func revokedPermission() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.withUsers(size: 1)
        let root: Etcdctl = Etcdctl(cluster: cluster, user: "root:secret")
        let commands: [[String]] = [
            ["watch", "/alice/", "--prefix"], ["watch", "/alice/", "--prefix", "--as", "a"],
            ["run", "/alice/"],
            ["run", "/alice/", "/alice/more/", "--optional", "/alice/more/", "--as", "b"],
        ]
        let files: [String] = commands.indices.map { cluster.directory.path + "/\($0).env" }
        func start() throws -> [BackgroundCommand] {
            try zip(commands, files).map { (words: [String], file: String) in
                let flags: [String] = [
                    "--env", file, "--endpoints", cluster.endpoints, "--user", "alice:secret",
                ]
                let program: [String] = words[0] == "run" ? ["--", "sleep", "600"] : []
                return try BackgroundCommand(
                    ProcessCluster.program("kvctl"), words + flags + program, in: cluster.directory)
            }
        }
        func allHave(_ text: String) -> Bool {
            files.allSatisfy { (try? String(contentsOfFile: $0, encoding: .utf8)) == text }
        }
        try #require(try root.run("put", "/alice/port", "80").code == 0)
        let running: [BackgroundCommand] = try start()
        try await eventually("\(running.map(\.errors))") { allHave("PORT=80\n") }

        try #require(try root.run("user", "revoke-role", "alice", "alice").code == 0)
        try #require(try root.run("put", "/alice/port", "81").code == 0)
        try await eventually("\(running.map(\.errors))") {
            running.allSatisfy { $0.errors.contains("retrying") }
        }
        for late in try start() { #expect(try await late.exitCode() == 1, "\(late.errors)") }
        #expect(allHave("PORT=80\n"))

        try #require(try root.run("user", "grant-role", "alice", "alice").code == 0)
        try await eventually("\(running.map(\.errors))") { allHave("PORT=81\n") }
    }

    @Test("member replace suggests no restore after a failed login or connection")
    func replacement() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.withUsers(size: 1)
        let denied = try cluster.control("member", "replace", "n0", "--user", "root:wrong")
        #expect(denied.code == 1 && denied.errors.contains("authentication failed"), "\(denied)")
        cluster.kill9(0)
        let refused = try cluster.control("member", "replace", "n0")
        #expect(refused.code == 1 && refused.errors.contains("kvctl doctor"), "\(refused)")
        #expect(!(denied.errors + refused.errors).contains("restore"))
    }
}
