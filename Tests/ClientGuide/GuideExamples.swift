// The examples of docs/guides/client.md. GuideTests compares the code between the marks with the
// guide, and runs it.

import Configuration
import FoundationEssentials
import KVClient
import KVConfiguration
import KVDiscovery
import ServiceLifecycle
import Synchronization

struct GuideExamples: Sendable {
    /// The guide's literals that a test cannot use, and the names that replace them here.
    static let substitutions = [
        #""http://10.0.0.1:2379,http://10.0.0.2:2379""#: "urls",
        #""http://10.0.0.1:2379""#: "urls", #""https://10.0.0.1:2379""#: "urls",
        #""http://10.0.0.4:2380""#: "peerURL", #""/var/lib/shop/configuration""#: "cacheFile",
        #""ca.pem""#: "ca", #""me.pem""#: "certificate", #""me.key""#: "key", "[.sigterm]": "[]",
    ]

    /// Records what the examples print and what they pass to the application.
    final class Transcript: Sendable {
        private let stored = Mutex<[String]>([])

        var lines: [String] { stored.withLock { $0 } }
        func add(_ line: String) { stored.withLock { $0.append(line) } }
        func set(_ key: String, _ value: String) { add("set \(key) \(value)") }
        func remove(_ key: String) { add("remove \(key)") }
        func replaceAll(_ pairs: [Etcd.KeyValue]) { add("state of \(pairs.count)") }
    }

    /// The application in the configuration example.
    struct Shop: Service {
        @TaskLocal static var examples = GuideExamples()
        let config: ConfigReader

        init(_ config: ConfigReader) { self.config = config }

        func run() async throws {
            try await Self.examples.watch(config) { Self.examples.print("listening on", $0) }
        }
    }

    /// An error of the application in the configuration example.
    struct InvalidPort: Error {}

    /// An error of the application in the load balancing example.
    struct BadRequest: Error {}

    let transcript = Transcript()

    func print(_ items: Any...) { transcript.add(items.map { "\($0)" }.joined(separator: " ")) }

    func connect(_ urls: String) throws -> KVClient {
        // [connect]
        let client = KVClient(
            KVClientConfiguration(
                endpoints: try Endpoint.list(urls)))
        // [end]
        return client
    }

    func connectSecurely(
        _ urls: String, ca: String, certificate: String, key: String
    ) throws -> KVClient {
        // [TLS]
        var configuration = KVClientConfiguration(
            endpoints: try Endpoint.list(urls))
        configuration.tls = KVClientTLS(
            caFile: ca, certificateFile: certificate, keyFile: key)
        // [end]
        return KVClient(configuration)
    }

    func logIn(_ urls: String, password: String) throws -> KVClient {
        // [log in]
        var configuration = KVClientConfiguration(
            endpoints: try Endpoint.list(urls))
        configuration.user = KVClientUser(name: "app", password: password)
        let client = KVClient(configuration)
        // [end]
        return client
    }

    func readAndWrite(_ client: KVClient) async throws {
        // [read and write]
        try await client.put("config/colour", "blue")
        if let pair = try await client.get("config/colour") {
            print(pair.valueText, "since revision", pair.modRevision)
        }
        // [end]
    }

    func pages(_ client: KVClient) async throws {
        // [many keys]
        try await client.scan(.prefix("config/")) { pairs in
            for pair in pairs { print(pair.keyText) }
        }
        // [end]
    }

    func change(_ client: KVClient, _ pair: Etcd.KeyValue) async throws {
        // [compare and write]
        let outcome = try await client.commit(
            KVTransaction(
                if: [.unchanged(pair)],
                then: [.put(pair.key, "green")],
                else: [.get(.key(pair.keyText))]))
        if !outcome.succeeded { print("modified concurrently:", outcome.pairs.map(\.valueText)) }
        // [end]
    }

    func errors(_ client: KVClient, _ key: [UInt8], _ value: [UInt8]) async throws {
        // [errors]
        do {
            try await client.put(key, value)
        } catch {
            guard error.kind == .outcomeUnknown else { throw error }
            // The response was lost. Check the key before retrying.
            let isWritten = try await client.get(key).map { Array($0.value) == value } ?? false
            if !isWritten { try await client.put(key, value) }
        }
        // [end]
    }

    func follow(_ client: KVClient, _ settings: Transcript) async throws {
        // [follow]
        for try await update in client.follow(.prefix("config/")) {
            switch update {
            case .state(let pairs, _): settings.replaceAll(pairs)
            case .changes(let events, _):
                for event in events {
                    if event.type == .put {
                        settings.set(event.kv.keyText, event.kv.valueText)
                    } else {
                        settings.remove(event.kv.keyText)
                    }
                }
            case .interrupted(let error): print(error, "- reconnecting")
            case .resumed: break
            }
        }
        // [end]
    }

    func configure(_ client: KVClient, cacheFile: String) async throws {
        // [configuration]
        var options = KVConfigurationProvider.Options()
        options.validate = { values in
            let port = try values.requiredInt(forKey: "http.port")
            guard (1...65535).contains(port) else { throw InvalidPort() }
        }
        options.secrets = ["db.password"]
        options.cachePath = cacheFile
        options.expandsDocuments = true
        let stored = try await KVConfigurationProvider(client, prefix: "/shop/", options: options)
        let config = ConfigReader(providers: [EnvironmentVariablesProvider(), stored])

        let services = ServiceGroup(
            services: [stored, Shop(config)], gracefulShutdownSignals: [])
        try await services.run()
        // [end]
    }

    func watch(_ config: ConfigReader, _ listen: (Int) async -> Void) async throws {
        // [watched value]
        try await config.watchInt(forKey: "http.port", default: 80) { ports in
            for await port in ports.cancelOnGracefulShutdown() { await listen(port) }
        }
        // [end]
    }

    func register(_ client: KVClient) throws -> ServiceRegistration {
        // [register]
        var instance = ServiceInstance(service: "web", id: "web-1", host: "10.0.0.1", port: 80)
        instance.tags = ["v2"]
        let registration = try ServiceRegistration(
            instance, client, ttlSeconds: 10, drainTime: .seconds(2))
        // [end]
        return registration
    }

    func discover(_ client: KVClient, _ use: ([ServiceInstance]) -> Void) async throws {
        // [discover]
        for try await instances in client.instances(of: "web") {
            use(instances)
        }
        // [end]
    }

    func balance(
        _ client: KVClient, _ send: @escaping @Sendable (String) async throws -> String
    ) async throws {
        // [balance]
        let web = ServiceBalancer("web", client, strategy: .leastConnections)
        // [end]
        async let _: Void = web.run()
        // [call]
        let response = try await web.withInstance(retryIf: { !($0 is BadRequest) }) { instance in
            try await send("http://\(instance.address)/")
        }
        // [end]
        print(response)
        // [call once]
        let receipt = try await web.withInstance(
            retryIf: { _ in false }, blameIf: { !($0 is BadRequest) },
            { instance in try await send("http://\(instance.address)/pay") })
        // [end]
        print(receipt)
    }

    func balanceInZone(_ client: KVClient) async throws -> String {
        // [zone]
        let web = ServiceBalancer("web", client, preferring: try ZonePreference("city-a"))
        // [end]
        let following: Task<Void, any Error> = Task { try await web.run() }
        defer { following.cancel() }
        return try await web.withInstance { $0.address }
    }

    func lock(_ client: KVClient, _ report: @escaping @Sendable () async -> Data)
        async throws
    {
        // [lock]
        try await client.withLock("locks/report", timeout: .seconds(30)) { hold in
            let write = KVTransaction(
                if: [.held(hold)], then: [.put("report/latest", await report())])
            if try await !client.commit(write).succeeded { print("the lock was lost") }
        }
        // [end]
    }

    func observe(_ client: KVClient) async throws {
        // [leader]
        for try await leader in client.leaderChanges(of: "elections/scheduler") {
            print(leader?.valueText ?? "no leader")
        }
        // [end]
    }

    func history(_ client: KVClient) async throws {
        // [history]
        for event in try await client.history(of: "config/colour").events {
            print(event.kv.modRevision, event.kv.valueText)
        }
        // [end]
    }

    func administer(_ client: KVClient, peerURL: String) async throws {
        // [cluster]
        for (index, endpoint) in client.endpoints.enumerated() {
            let status = try await client.status(at: index)
            print(endpoint, status.leader == status.header.memberID ? "leader" : "follower")
        }
        let added = try await client.memberAdd(peerURLs: [peerURL]).member
        print("added member", added.id)
        // [end]
    }
}
