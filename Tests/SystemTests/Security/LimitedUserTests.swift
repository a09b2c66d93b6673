import Foundation
import MartletProcessSupport
import Testing

@Suite("A client cannot harm the member", .serialized)
struct LimitedUserTests {
    private static let cheapHashes = "--bcrypt-cost=4"

    /// Enables authentication, adds a user with these prefix permissions, and returns its token.
    private func addUser(_ cluster: ProcessCluster, _ grants: [(String, String)]) throws -> String {
        let commands =
            [
                ["user", "add", "root:pw"], ["user", "add", "u:pw"], ["role", "add", "u"],
                ["user", "grant-role", "u", "u"],
            ] + grants.map { ["role", "grant-permission", "u", $0, $1, "--prefix"] }
            + [["auth", "enable"]]
        for command in commands {
            let result = try run(
                ProcessCluster.program("kvctl").path, ["--endpoints", cluster.endpoints] + command)
            try #require(result.code == 0, "\(result.errors)")
        }
        let response = try post(cluster, "auth/authenticate", #"{"name":"u","password":"pw"}"#)
        return String(try #require(response.firstMatch(of: /"token":"([^"]+)"/)).1)
    }

    private func post(
        _ cluster: ProcessCluster, _ path: String, _ body: String, token: String = ""
    ) throws -> String {
        let url = "http://\(cluster.endpoints)/v3/\(path)"
        return try run(
            "curl", ["--noproxy", "*", "-s", "-H", "Authorization: \(token)", "-d@-", url],
            input: body
        ).output
    }

    @Test("a read-only user cannot set a last will and can grant only a few leases", .needs(.curl))
    func quota() async throws {
        // One percent of this quota holds 15 leases.
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: [Self.cheapHashes, "--quota-backend-bytes=100000"])
        let token = try addUser(cluster, [("read", "app/")])
        let grants = try (1...20).map {
            try post(cluster, "lease/grant", #"{"ID":\#($0),"TTL":1000}"#, token: token)
        }
        #expect(grants.prefix(15).allSatisfy { $0.contains(#""TTL":"1000""#) }, "\(grants)")
        #expect(grants.suffix(5).allSatisfy { $0.contains("without a write permission") })
        let will = #"{"lease":1,"txn":{"compare":[{"key":"\#(base64("app/a"))"}]}}"#
        #expect(try post(cluster, "memory/will", will, token: token).contains("permission denied"))
        #expect(try cluster.control("--user=root:pw", "lease", "grant", "100").code == 0)

        try cluster.control("--user=root:pw", "role", "grant-permission", "u", "write", "x")
        #expect(try post(cluster, "lease/grant", #"{"TTL":9}"#, token: token).contains("header"))
        #expect(try post(cluster, "memory/will", will, token: token).contains("header"))
    }

    @Test("every kind of request is limited by --max-request-bytes", .needs(.curl))
    func requestSize() async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, extraArguments: [Self.cheapHashes, "--max-request-bytes=2000"])
        let (text, small) = (String(repeating: "x", count: 2_100), base64("a"))
        let large = base64(text)
        for (path, body) in [
            ("kv/put", #"{"key":"\#(small)","value":"\#(large)"}"#),
            ("election/campaign", #"{"name":"\#(small)","value":"\#(large)"}"#),
            ("election/proclaim", #"{"leader":{"key":"\#(small)"},"value":"\#(large)"}"#),
            ("election/resign", #"{"leader":{"key":"\#(large)"}}"#),
            ("election/leader", #"{"name":"\#(large)"}"#),
            ("lock/lock", #"{"name":"\#(large)"}"#), ("lock/unlock", #"{"key":"\#(large)"}"#),
            ("auth/role/add", #"{"name":"\#(text)"}"#),
            ("auth/user/add", #"{"name":"\#(text)","password":"pw"}"#),
            ("watch", #"{"create_request":{"key":"\#(large)"}}"#),
        ] {
            let response = try post(cluster, path, body)
            #expect(response.contains("request is too large"), "\(path): \(response.prefix(200))")
        }
        #expect(try cluster.control("get", "--prefix", "").output == "")
    }

    @Test(
        "a lock or election whose prefix covers hidden staged values is denied", .needs(.curl),
        arguments: ["martlet/rollouts/values/app/turn", "martlet/rollouts/values", "martlet"])
    func hiddenQueue(name: String) async throws {
        let cluster = try await ProcessCluster.started(size: 1, extraArguments: [Self.cheapHashes])
        let staged = "martlet/rollouts/values/app/turn/1"
        try #require(try cluster.control("put", staged, "holder").code == 0)
        let token = try addUser(cluster, [("write", "app/"), ("readwrite", "martlet/")])
        for path in ["lock/lock", "election/campaign", "election/leader", "election/observe"] {
            let response = try post(cluster, path, #"{"name":"\#(base64(name))"}"#, token: token)
            #expect(response.contains("permission denied"), "\(path): \(response)")
        }
        let keys = try cluster.control("--user=root:pw", "get", "--prefix", "", "--keys-only")
        #expect(keys.output == staged + "\n\n")
    }

    @Test(
        "a key cannot forge a log line, and a rejected value is not logged",
        arguments: [0, 200_000])
    func log(padding: Int) async throws {
        let cluster = try await ProcessCluster.started(size: 1, extraArguments: [Self.cheapHashes])
        try #require(try cluster.control("rules", "set", "app/", "yaml").code == 0)
        let client = try await cluster.connect()
        // A large value is validated on another thread.
        let value = "password: *opensesame\n#" + String(repeating: "x", count: padding)
        let error = await #expect(throws: (any Error).self) {
            _ = try await client.put("app/a\nforged\u{1b}[2J", value)
        }
        #expect("\(error as Any)".contains("opensesame"))
        try await eventually(cluster.log(0)) { cluster.log(0).contains("validation rejected") }
        let log = cluster.log(0)
        #expect(log.contains(#"app/a\nforged\u001b[2J"#))
        #expect(!log.contains("opensesame") && !log.contains("\nforged") && !log.contains("\u{1b}"))
        await client.connection.close()
    }
}
