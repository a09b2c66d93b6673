import Configuration
import ConfigurationTesting
import Foundation
import InMemoryLogging
import KVClient
import Logging
import MartletProcessSupport
import ServiceLifecycle
import Synchronization
import Testing

@testable import KVConfiguration

/// Tests `KVConfigurationProvider` against real members, as an application uses it.
@Suite("Configuration from the store", .serialized)
struct ConfigurationProviderTests {
    /// The values that swift-configuration's provider tests expect.
    private static let wanted: KeyValuePairs<String, String> = [
        "string": "Hello", "int": "42", "double": "3.14", "bool": "true", "bytes": "magic",
        "stringy/array": "Hello,World", "inty/array": "42,24", "doubly/array": "3.14,2.72",
        "booly/array": "true,false", "byteChunky/array": "bWFnaWM=,bWFnaWMy",
        "other/string": "Other Hello", "other/int": "24", "other/double": "2.72",
        "other/bool": "false",
        "other/bytes": "magic2", "other/stringy/array": "Hello,Swift", "other/inty/array": "16,32",
        "other/doubly/array": "0.9,1.8", "other/booly/array": "false,true,true",
        "other/byteChunky/array": "bWFnaWM=,bWFnaWMy,bWFnaWM=",
    ]

    /// The same values as one document.
    private static let wantedDocument = """
        string: Hello
        int: 42
        double: 3.14
        bool: true
        bytes: bWFnaWM=
        stringy: {array: [Hello, World]}
        inty: {array: [42, 24]}
        doubly: {array: [3.14, 2.72]}
        booly: {array: [true, false]}
        byteChunky: {array: [bWFnaWM=, bWFnaWMy]}
        other:
          string: Other Hello
          int: 24
          double: 2.72
          bool: false
          bytes: bWFnaWMy
          stringy: {array: [Hello, Swift]}
          inty: {array: [16, 32]}
          doubly: {array: [0.9, 1.8]}
          booly: {array: [false, true, true]}
          byteChunky: {array: [bWFnaWM=, bWFnaWMy, bWFnaWM=]}
        """

    @Test("swift-configuration's provider tests pass, with separate keys and with a document")
    func compatibility() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try cluster.makeClient()
        for (key, value) in Self.wanted { try await client.put("/keys/\(key)", value) }
        try await client.put("/document/", Self.wantedDocument)
        for prefix in ["/keys", "/document"] {
            let provider = try await KVConfigurationProvider(client, prefix: prefix)
            try await ProviderCompatTest(provider: provider).runTest()
        }
        await client.shutdown()
        withExtendedLifetime(cluster) {}
    }

    @Test("a watcher receives changes, and keeps its values while the server is down")
    func changes() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try cluster.makeClient()
        try await client.put("/app/http/port", "80")
        try await client.put("/app/name", "shop")
        let reader = try cluster.makeClient()
        let provider = try await KVConfigurationProvider(reader, prefix: "/app/")
        let config = ConfigReader(provider: provider)
        let services = ServiceGroup(services: [provider])
        let running = Task { try await services.run() }

        let ports = Mutex<[Int]>([])
        let watching = Task {
            try await config.watchInt(forKey: "http.port", default: 1) { updates in
                for await port in updates { ports.withLock { $0.append(port) } }
            }
        }
        try await eventually("the initial port") { ports.withLock { $0 } == [80] }
        try await client.put("/app/http/port", "81")
        try await eventually("the changed port") { ports.withLock { $0 } == [80, 81] }

        // A fetch sees a write without waiting for the watch.
        try await client.put("/app/name", "bank")
        #expect(try await config.fetchString(forKey: "name") == "bank")

        cluster.kill9(0)
        await #expect(throws: KVClientError.self) { try await config.fetchString(forKey: "name") }
        #expect(config.int(forKey: "http.port") == 81)

        // The outage produces no update; the watcher sees only the next change.
        try cluster.start(0)
        try await cluster.waitUntilServing()
        try await client.put("/app/http/port", "82")
        try await eventually("the next change") { ports.withLock { $0.last } == 82 }
        #expect(ports.withLock { $0 } == [80, 81, 82])
        watching.cancel()
        try await watching.value

        try await client.delete(.key("/app/name"))
        try await eventually("the deletion is seen") { config.string(forKey: "name") == nil }

        await services.triggerGracefulShutdown()
        try await running.value
        for client in [client, reader] { await client.shutdown() }
    }

    @Test("the cache file stays up to date, omits secrets, and is used at startup without a server")
    func copy() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try cluster.makeClient()
        try await client.put("/app/db", "host: a\npassword: hidden")
        var options = KVConfigurationProvider.Options()
        options.secrets = ["db.password"]
        options.cachePath = cluster.directory.appendingPathComponent("configuration").path
        let path = try #require(options.cachePath)

        let provider = try await KVConfigurationProvider(client, prefix: "/app/", options: options)
        let following = Task { try await provider.run() }
        try await client.put("/app/http/port", "80")
        try await eventually("the cache file has the new key") {
            try String(contentsOfFile: path, encoding: .utf8).contains("/app/http/port")
        }
        #expect(try !String(contentsOfFile: path, encoding: .utf8).contains("hidden"))
        following.cancel()
        try await following.value

        cluster.kill9(0)
        let reader = try cluster.makeClient(commandTimeout: .seconds(4))
        let refusal = await #expect(throws: KVClientError.self) {
            try await KVConfigurationProvider(reader, prefix: "/app/", options: options)
        }
        #expect(refusal?.remedy.contains("cachesSecrets") == true)
        options.allowsEmptyStart = true
        let later = try await KVConfigurationProvider(reader, prefix: "/app/", options: options)
        let config = ConfigReader(provider: later)
        #expect(config.int(forKey: "http.port") == 80)
        #expect(config.string(forKey: "db.host") == "a")
        #expect(config.string(forKey: "db.password") == nil)

        // The store's values replace the cached ones when it returns.
        let followingLater = Task { try await later.run() }
        try cluster.start(0)
        try await eventually("the secret is known") {
            config.string(forKey: "db.password") == "hidden"
        }
        followingLater.cancel()
        try await followingLater.value
        for client in [client, reader] { await client.shutdown() }
    }

    @Test(
        "a restart during a broken document keeps its secrets, or fails to read them",
        arguments: [
            ("db", "host: a\npassword: hidden", "host a\npassword: other"),
            ("a.yaml", "db: {host: a, password: hidden}", "db: {"),
            (".env", "DB_HOST=a\nDB_PASSWORD=hidden", "DB_HOST=${TYPO}"),
        ])
    func brokenAtRestart(name: String, valid: String, broken: String) async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try cluster.makeClient()
        var options = KVConfigurationProvider.Options()
        options.secrets = ["db.password"]
        options.expandsDocuments = true
        options.cachePath = cluster.directory.appendingPathComponent("configuration").path
        func passwordAfterStart() async throws -> String {
            let config = ConfigReader(
                provider: try await KVConfigurationProvider(
                    client, prefix: "/app/", options: options))
            #expect(config.string(forKey: "db.host") == "a")
            return try config.requiredString(forKey: "db.password")
        }
        for value in [valid, broken, broken + "\n"] {
            try await client.put("/app/" + name, value)
            #expect(try await passwordAfterStart() == "hidden")
        }
        _ = try await client.compact(client.state(of: .prefix("/app/")).revision)
        for _ in 1...2 {
            await #expect(throws: KVConfigurationError.self) { try await passwordAfterStart() }
        }
        await client.shutdown()
        withExtendedLifetime(cluster) {}
    }

    @Test(
        "after a permission error the provider keeps its values and retries", .needs(.etcdctl)
    )
    func refusal() async throws {
        let cluster = try await ProcessCluster.withUsers(size: 1)
        func client(_ name: String) throws -> KVClient {
            let endpoints = try Endpoint.list(cluster.endpoints)
            let user = KVClientUser(name: name, password: "secret")
            return KVClient(KVClientConfiguration(endpoints: endpoints, user: user))
        }
        let (root, alice) = (try client("root"), try client("alice"))
        try await alice.put("/alice/port", "80")
        let log = InMemoryLogHandler()
        var options = KVConfigurationProvider.Options()
        options.logger = Logger(label: "test") { _ in log }
        let provider = try await KVConfigurationProvider(alice, prefix: "/alice/", options: options)
        let config = ConfigReader(provider: provider)

        try await root.userRevokeRole("alice", from: "alice")
        await #expect(throws: KVClientError.self) {
            _ = try await KVConfigurationProvider(alice, prefix: "/alice/")
        }
        let following = Task { await provider.follow() }
        try await eventually("the rejection is logged") {
            log.entries.contains { $0.level == .error }
        }
        #expect(config.int(forKey: "port") == 80)

        try await root.put("/alice/port", "81")
        try await root.userGrantRole("alice", to: "alice")
        try await eventually("the new value is known") { config.int(forKey: "port") == 81 }
        try await eventually("the store's return is logged") {
            log.entries.last?.message
                == "the connection is restored; the configuration is up to date"
        }
        following.cancel()
        await following.value
        for client in [root, alice] { await client.shutdown() }
    }
}
