import Foundation
import MartletProcessSupport
import Testing

/// Users, roles and passwords, tested with third-party clients.
@Suite("Users", .needs(.etcdctl), .serialized)
struct UserTests {
    @Test("etcdctl manages users and roles, and their permissions are enforced")
    func etcdctl() async throws {
        let cluster = try await ProcessCluster.withUsers()
        let (root, alice) = (
            Etcdctl(cluster: cluster, user: "root:secret"),
            Etcdctl(cluster: cluster, user: "alice:secret")
        )
        let nobody = Etcdctl(cluster: cluster)
        for member in 0..<3 {
            #expect(try alice.run("put", "/alice/a", "1", on: member).output == "OK\n")
            #expect(try alice.run("get", "/alice/a", on: member).output == "/alice/a\n1\n")
            #expect(try root.run("get", "/bob/a", on: member).output == "/bob/a\n1\n")
            let refused = try alice.run("get", "/bob/a", on: member)
            #expect(refused.errors.contains("etcdserver: permission denied") && refused.code != 0)
            let anonymous = try nobody.run("get", "/bob/a", on: member)
            #expect(anonymous.errors.contains("etcdserver: user name is empty"))
            #expect(try alice.run("del", "--prefix", "/", on: member).code != 0)
        }
        #expect(try root.run("user", "list").output == "alice\nroot\n")
        #expect(try root.run("role", "list").output.contains("alice\n"))
        #expect(try alice.run("user", "get", "alice").output == "User: alice\nRoles: alice\n")
        #expect(try alice.run("user", "get", "root").code != 0)
        let role = try root.run("role", "get", "alice").output
        #expect(role.contains("[/alice/, /alice0) (prefix /alice/)"), "\(role)")

        // A permission change takes effect at once and logs no user out.
        #expect(try root.run("role", "grant-permission", "alice", "read", "/bob/a").code == 0)
        #expect(try alice.run("get", "/bob/a", on: 1).output == "/bob/a\n1\n")
        #expect(try alice.run("put", "/bob/a", "2", on: 1).code != 0)
        #expect(try root.run("role", "revoke-permission", "alice", "/bob/a").code == 0)
        #expect(try alice.run("get", "/bob/a", on: 2).code != 0)
        let changed = try root.run(
            "user", "passwd", "alice", "--interactive=false", input: "changed\n")
        #expect(changed.code == 0, "\(changed.errors)")
        let old = try alice.run("get", "/alice/a")
        #expect(old.errors.contains("authentication failed, invalid user ID or password"))
        let new = Etcdctl(cluster: cluster, user: "alice:changed")
        #expect(try new.run("get", "/alice/a").code == 0)

        // Maintenance operations require the root role.
        let file = cluster.directory.appendingPathComponent("backup").path
        #expect(try new.run("snapshot", "save", file).code != 0)
        #expect(try root.run("snapshot", "save", file).code == 0)
        #expect(try new.run("member", "list").code == 0)
        #expect(try new.run("member", "remove", "1").errors.contains("permission denied"))
        #expect(try new.run("compaction", "2").errors.contains("permission denied"))
        #expect(try root.run("auth", "disable").output == "Authentication Disabled\n")
        #expect(try nobody.run("get", "/bob/a").output == "/bob/a\n1\n")
        for member in 0..<3 {
            for secret in ["secret", "$2b$", "$2a$"] {
                #expect(!cluster.log(member).contains(secret))
            }
        }
    }

    @Test(
        "the Python packages etcd3 and etcd3gw log in with a password", .needs(.pythonClients),
        arguments: ["etcd3", "etcd3gw"])
    func python(package: String) async throws {
        let cluster = try await ProcessCluster.withUsers()
        for member in 0..<3 {
            let result = try run(
                PythonScript.interpreter,
                [PythonScript.path("users_\(package).py"), "\(cluster.clientPorts[member])"],
                environment: ["PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION": "python"])
            #expect(result.output == "ok\n", "\(result.errors)")
        }
    }

    @Test(
        "the web UI requires a login and shows only permitted keys",
        .needs(.browser, .pythonClients))
    func page() async throws {
        let cluster = try await ProcessCluster.withUsers(size: 1)
        let alice = Etcdctl(cluster: cluster, user: "alice:secret")
        #expect(try alice.run("put", "/alice/page", "1").code == 0)
        let root = Etcdctl(cluster: cluster, user: "root:secret")
        for key in ["/alice/leased", "/bob/hidden"] {
            let lease = try root.run("lease", "grant", "3600").output.split(separator: " ")[1]
            #expect(
                try cluster.control("--user=root:secret", "put", key, "1", "--lease=\(lease)").code
                    == 0)
        }
        let result = try run(
            PythonScript.interpreter,
            [PythonScript.path("page.py"), "\(cluster.clientPorts[0])", "asks_who_you_are"])
        #expect(result.output == "ok\n", "\(result.errors)")
    }

    // MARK: - Tokens

    /// Posts to a member's JSON gateway. Returns the body, followed by the status code.
    private func post(
        _ path: String, _ body: String, token: String? = nil, to port: Int
    ) throws -> String {
        try run(
            "curl",
            ["-s", "-w", " %{http_code}", "-d", body]
                + (token.map { ["-H", "Authorization: \($0)"] } ?? [])
                + ["http://127.0.0.1:\(port)/v3/\(path)"]
        ).output
    }

    private func logIn(_ cluster: ProcessCluster, _ member: Int = 0) throws -> String {
        let response = try post(
            "auth/authenticate", #"{"name":"alice","password":"secret"}"#,
            to: cluster.clientPorts[member])
        let start = try #require(response.range(of: #""token":""#)).upperBound
        return String(response[start...].prefix { $0 != "\"" })
    }

    private static let ownKey = #"{"key":"L2FsaWNlL2E="}"#

    @Test("a token does not outlive auth disable", .needs(.curl))
    func disabling() async throws {
        let cluster = try await ProcessCluster.withUsers()
        let token = try logIn(cluster)
        func read(_ token: String, on member: Int) throws -> String {
            try post("kv/range", Self.ownKey, token: token, to: cluster.clientPorts[member])
        }
        // The first member has the token in its cache, and the others have never seen it.
        #expect(try read(token, on: 0).hasSuffix(" 200"))
        #expect(try Etcdctl(cluster: cluster, user: "root:secret").run("auth", "disable").code == 0)
        #expect(try Etcdctl(cluster: cluster).run("auth", "enable").code == 0)
        let fresh = try logIn(cluster)
        for member in 0..<3 {
            #expect(try read(token, on: member).contains("invalid auth token"))
            #expect(try read(fresh, on: member).hasSuffix(" 200"))
        }
    }

    @Test("a user with permission for a prefix can use every kvctl command there")
    func folder() async throws {
        let cluster = try await ProcessCluster.withUsers(size: 1)
        func kvctl(
            _ user: String, _ arguments: String...
        ) throws -> (output: String, errors: String, code: Int32) {
            try run(
                ProcessCluster.program("kvctl").path, arguments + ["--user", "\(user):secret"],
                environment: ["MARTLET_ENDPOINTS": cluster.endpoints])
        }
        for prefix in ["/alice/port", "/bob/"] {
            #expect(try kvctl("root", "rules", "set", prefix, "integer").code == 0)
        }
        let denied = try kvctl("alice", "put", "/bob/x", "5")
        #expect(denied.code == 1 && denied.errors.contains("permission denied"), "\(denied.errors)")
        #expect(denied.errors.contains(#"user "alice" needs write permission on key "/bob/x""#))

        let new = cluster.directory.appendingPathComponent("new")
        try FileManager.default.createDirectory(at: new, withIntermediateDirectories: true)
        for (name, value) in [("port", "http"), ("name", "x")] {
            try Data(value.utf8).write(to: new.appendingPathComponent(name))
        }
        let refused = try kvctl("alice", "import", new.path, "--prefix", "/alice/")
        #expect(refused.code == 1 && refused.errors.contains("/alice/port: expected an integer"))
        #expect(try kvctl("alice", "get", "/alice/name").code == 1, "nothing was written")

        #expect(try kvctl("alice", "put", "/alice/a", "1").code == 0)
        #expect(
            try kvctl("alice", "diff", "/alice", "--from", "2").output == "+ /alice/a\n    + 1\n")
        #expect(try kvctl("alice", "blame", "/alice").output.contains("alice"))
        #expect(try kvctl("alice", "rollback", "/alice", "--to", "2").code == 0)
        #expect(try kvctl("alice", "get", "/alice/a").code == 1)
    }

    @Test("a token is valid on every member, and after a restart", .needs(.curl))
    func restart() async throws {
        let cluster = try await ProcessCluster.withUsers()
        let token = try logIn(cluster)
        func statuses() throws -> [String] {
            try cluster.clientPorts.map {
                String(try post("kv/range", Self.ownKey, token: token, to: $0).suffix(3))
            }
        }
        #expect(try statuses() == ["200", "200", "200"])
        for member in 0..<3 {
            cluster.kill9(member)
            try cluster.start(member)
        }
        try await eventually("all members serve again") { try statuses() == ["200", "200", "200"] }
        #expect(
            try run("curl", ["-s", "http://127.0.0.1:\(cluster.clientPorts[0])/health"]).output
                .contains("true"))
        let altered = String(token.dropLast(8)) + "AAAAAAA="
        #expect(
            try post("kv/range", Self.ownKey, token: altered, to: cluster.clientPorts[0]).hasSuffix(
                "401"))
    }

    @Test("a token stays valid while it is used, and expires when idle", .needs(.curl))
    func expiry() async throws {
        let cluster = try await ProcessCluster.withUsers(
            size: 1, extraArguments: ["--auth-token-ttl", "4"])
        let port = cluster.clientPorts[0]
        let token = try logIn(cluster)
        for _ in 0..<18 {
            #expect(try post("kv/range", Self.ownKey, token: token, to: port).hasSuffix("200"))
            try await Task.sleep(for: .milliseconds(300))
        }
        try await Task.sleep(for: .milliseconds(4_100))
        #expect(try post("kv/range", Self.ownKey, token: token, to: port).hasSuffix("401"))
    }

    @Test(
        "JSON Web Tokens work with each kind of key, and forged ones are rejected",
        .needs(.curl, .openssl),
        arguments: ["HS256", "ES384", "PS256", "EdDSA"])
    func webTokens(method: String) async throws {
        let keys = FileManager.default.temporaryDirectory
            .appendingPathComponent("martlet-\(UUID().uuidString)").path
        defer {
            for end in ["", ".pub"] { try? FileManager.default.removeItem(atPath: keys + end) }
        }
        let kind =
            switch method {
            case "ES384": ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-384"]
            case "PS256": ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"]
            case "EdDSA": ["-algorithm", "ED25519"]
            default: ["-algorithm", "ED25519"]
            }
        try #require(try run("openssl", ["genpkey", "-out", keys] + kind).code == 0)
        try #require(
            try run("openssl", ["pkey", "-in", keys, "-pubout", "-out", keys + ".pub"]).code == 0)
        let options = "jwt,sign-method=\(method),priv-key=\(keys),pub-key=\(keys).pub,ttl=10m"
        let cluster = try await ProcessCluster.withUsers(
            size: 1, extraArguments: ["--auth-token", options])
        let port = cluster.clientPorts[0]
        let token = try logIn(cluster)
        let parts = token.split(separator: ".").map(String.init)
        try #require(parts.count == 3)
        #expect(try post("kv/range", Self.ownKey, token: token, to: port).hasSuffix("200"))
        // {"alg":"none","typ":"JWT"}
        let unsigned = "eyJhbGciOiJub25lIiwidHlwIjoiSldUIn0.\(parts[1])."
        for forged in [unsigned, parts[0] + "." + parts[1] + ".AAAA", "a.b.c", parts[0]] {
            #expect(try post("kv/range", Self.ownKey, token: forged, to: port).hasSuffix("401"))
        }
    }
}
