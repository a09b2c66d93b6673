import Foundation
import MartletProcessSupport
import Testing

/// `kvctl user`, `role` and `auth`, compared with etcdctl.
@Suite("kvctl with users", .serialized)
struct KvctlUserTests {
    private typealias Result = (output: String, errors: String, code: Int32)

    private func etcdctl(_ cluster: ProcessCluster, _ arguments: [String]) throws -> Result {
        try run(
            "etcdctl", ["--endpoints", cluster.endpoints] + arguments,
            environment: ["ETCDCTL_API": "3"])
    }

    private func kvctl(
        _ cluster: ProcessCluster, _ arguments: [String], _ environment: [String: String] = [:],
        input: String? = nil
    ) throws -> Result {
        try run(
            ProcessCluster.program("kvctl").path, ["--endpoints", cluster.endpoints] + arguments,
            environment: environment, input: input)
    }

    @Test("each command prints what etcdctl prints", .needs(.etcdctl))
    func output() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        // Each program runs the same commands on its own user and role.
        for command in [
            "user add NAME:secret", "role add NAME",
            "role grant-permission NAME readwrite /NAME/ --prefix",
            "role grant-permission NAME READ a", "role grant-permission NAME write b c",
            "role grant-permission NAME read d --from-key", "user grant-role NAME NAME",
            "role get NAME", "user get NAME", "user get NAME --detail",
            "role revoke-permission NAME a", "role revoke-permission NAME b c",
            "role revoke-permission NAME d --from-key",
            "role revoke-permission NAME /NAME/ --prefix", "user revoke-role NAME NAME",
            "role delete NAME", "user delete NAME",
        ] {
            func arguments(_ name: String) -> [String] {
                command.replacingOccurrences(of: "NAME", with: name).split(separator: " ")
                    .map(String.init)
            }
            let theirs = try etcdctl(cluster, arguments("them"))
            let ours = try kvctl(
                cluster, arguments("us") + (command.hasSuffix("write b c") ? ["--range"] : []))
            #expect(theirs.code == 0 && ours.code == 0, "\(command): \(ours.errors)")
            #expect(
                ours.output
                    == theirs.output.replacingOccurrences(of: "them", with: "us"), "\(command)")
        }
        // Read-only commands must print identical output.
        for name in ["one", "two"] {
            #expect(try kvctl(cluster, ["user", "add", "\(name):x"]).code == 0)
            #expect(try kvctl(cluster, ["role", "add", name]).code == 0)
        }
        let grant = ["role", "grant-permission", "one", "read", "a", "b", "--range"]
        #expect(try kvctl(cluster, grant).code == 0)
        #expect(try kvctl(cluster, ["user", "grant-role", "one", "one"]).code == 0)
        for arguments in [
            ["user", "list"], ["role", "list"], ["user", "get", "one"], ["role", "get", "one"],
        ] {
            for format in ["simple", "json"] {
                let theirs = try etcdctl(cluster, arguments + ["-w", format])
                #expect(try kvctl(cluster, arguments + ["-w", format]).output == theirs.output)
            }
        }
    }

    @Test("credentials are accepted in every form that etcdctl accepts")
    func logIn() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        #expect(try kvctl(cluster, ["user", "add", "root"], input: "se:cret\n").code == 0)
        #expect(try kvctl(cluster, ["auth", "enable"]).output == "Authentication Enabled\n")
        let put = ["put", "a", "1"]
        for (flags, variables) in [
            (["--user", "root:se:cret"], [:]), (["--user=root", "--password=se:cret"], [:]),
            ([], ["ETCDCTL_USER": "root:se:cret"]),
            ([], ["ETCDCTL_USER": "root", "ETCDCTL_PASSWORD": "se:cret"]),
            ([], ["MARTLET_USER": "root:se:cret", "ETCDCTL_USER": "nobody:x"]),
            (["--user", "root"], ["ETCDCTL_PASSWORD": "se:cret"]),
            (["--user", "root:se:cret"], ["ETCDCTL_PASSWORD": "x"]),
        ] as [([String], [String: String])] {
            let result = try kvctl(cluster, flags + put, variables)
            #expect(result.output == "OK\n", "\(flags) \(variables): \(result.errors)")
        }
        let nobody = try kvctl(cluster, put)
        #expect(nobody.code == 1 && nobody.errors.contains("user name is empty"))
        let wrong = try kvctl(cluster, ["--user", "root:guess"] + put)
        #expect(wrong.code == 1 && wrong.errors.contains("invalid user ID or password"))
        #expect(!wrong.errors.contains("guess"))
        let status = try kvctl(cluster, ["--user", "root:se:cret", "auth", "status"]).output
        #expect(status.hasPrefix("Authentication Status: true\nAuthRevision: "))
        #expect(
            try kvctl(cluster, ["--user", "root:se:cret", "auth", "disable"]).output
                == "Authentication Disabled\n")
        #expect(try kvctl(cluster, put).output == "OK\n")
    }

    @Test("a password is prompted for at the terminal without echo", .needs(.python3))
    func terminal() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let result = try run(
            "python3",
            [
                PythonScript.path("password_prompt.py"), ProcessCluster.program("kvctl").path,
                cluster.endpoints,
            ])
        #expect(result.output == "ok\n", "\(result.errors)")
    }

    /// Doctor checks the disk's latency, which must not depend on the machine's other load.
    @Test("doctor passes as root when authentication is enabled", .alone(if: doctorDisk == nil))
    func doctor() async throws {
        let cluster = try await ProcessCluster.started(size: 1, in: doctorDisk)
        #expect(try kvctl(cluster, ["user", "add", "root:secret"]).code == 0)
        #expect(try kvctl(cluster, ["auth", "enable"]).code == 0)
        let result = try kvctl(cluster, ["doctor", "--user", "root:secret"])
        #expect(result.code == 0, "\(result.output)\(result.errors)")
    }
}
