import MartletProcessSupport
import Testing

/// etcdctl against one member of a cluster.
struct Etcdctl {
    let cluster: ProcessCluster
    var user: String?

    func run(
        _ arguments: String..., on member: Int = 0, input: String? = nil
    ) throws -> (output: String, errors: String, code: Int32) {
        try MartletProcessSupport.run(
            "etcdctl",
            ["--endpoints", "127.0.0.1:\(cluster.clientPorts[member])"]
                + (user.map { ["--user", $0] } ?? []) + arguments,
            environment: ["ETCDCTL_API": "3"], input: input)
    }
}

extension ProcessCluster {
    /// A cluster with authentication and two users: root, and alice with permission for `/alice/`.
    /// Every command logs in, so password hashes are cheap unless `extraArguments` says otherwise.
    static func withUsers(
        size: Int = 3, extraArguments: [String] = []
    ) async throws -> ProcessCluster {
        let cluster = try await ProcessCluster.started(
            size: size, extraArguments: ["--bcrypt-cost=4"] + extraArguments)
        let ctl = Etcdctl(cluster: cluster)
        #expect(try ctl.run("put", "/bob/a", "1").code == 0)
        for (arguments, expected) in [
            (["user", "add", "root:secret"], "User root created\n"),
            (["user", "add", "alice:secret"], "User alice created\n"),
            (["role", "add", "alice"], "Role alice created\n"),
            (
                ["role", "grant-permission", "--prefix=true", "alice", "readwrite", "/alice/"],
                "Role alice updated\n"
            ),
            (["user", "grant-role", "alice", "alice"], "Role alice is granted to user alice\n"),
            // This also creates the missing root role and grants it to root.
            (["auth", "enable"], "Authentication Enabled\n"),
        ] {
            let result = try run(
                "etcdctl", ["--endpoints", "127.0.0.1:\(cluster.clientPorts[0])"] + arguments,
                environment: ["ETCDCTL_API": "3"])
            try #require(result.code == 0, "\(arguments): \(result.errors)")
            #expect(result.output.hasSuffix(expected), "\(result.output)")
        }
        return cluster
    }
}
