import KVClient
import Logging
import MartletProcessSupport
import Testing

/// One member with authentication, and the user `app`, whose role allows all keys.
struct LibraryCluster {
    static let quiet: Logger = .init(label: "test") { _ in SwiftLogNoOpLogHandler() }

    let cluster: ProcessCluster
    let root: KVClient

    init(_ flags: [String] = []) async throws {
        cluster = try await .started(size: 1, extraArguments: ["--bcrypt-cost=4"] + flags)
        root = try Self.client("root", port: cluster.clientPorts[0])
        for name in ["root", "app"] {
            try await root.roleAdd(name)
            try await root.userAdd(name, password: name)
            try await root.userGrantRole(name, to: name)
        }
        try await root.roleGrantPermission("app", .readwrite, .prefix(""))
        try await root.authEnable()
    }

    func app(port: Int? = nil) throws -> KVClient {
        try Self.client("app", port: port ?? cluster.clientPorts[0])
    }

    func watcherCount() throws -> Int {
        let lines = try ProcessCluster.probe(cluster.clientPorts[0], "/metrics").body.utf8
            .split(separator: UInt8(ascii: "\n"))
        let name = "etcd_debugging_mvcc_watcher_total ".utf8
        let line = try #require(lines.first { $0.starts(with: name) })
        return try #require(Int(Substring(line.dropFirst(name.count))))
    }

    private static func client(_ name: String, port: Int) throws -> KVClient {
        var configuration = KVClientConfiguration(
            endpoints: [try Endpoint("127.0.0.1:\(port)")], dialTimeout: beyondHangLimit,
            commandTimeout: beyondHangLimit, user: KVClientUser(name: name, password: name))
        configuration.logger = quiet
        return KVClient(configuration)
    }
}
