import Configuration
import Foundation
import KVClient
import MartletFileAccess
import Testing

@testable import KVConfiguration

@Suite("The provider without a server") struct ProviderTests {
    /// Its endpoint is a closed port.
    private let client: KVClient

    init() throws {
        client = KVClient(KVClientConfiguration(endpoints: [try Endpoint("127.0.0.1:33999")]))
    }

    private func provider(_ values: KeyValuePairs<String, String>) -> KVConfigurationProvider {
        let provider = KVConfigurationProvider(
            empty: client, prefix: "/app", options: KVConfigurationProvider.Options())
        provider.update { $0.put(values) }
        return provider
    }

    private func temporaryPath() -> String {
        FileManager.default.temporaryDirectory.appendingPathComponent("copy-\(UUID().uuidString)")
            .path
    }

    @Test("a watcher receives the current value, and then only changes of that value")
    func watching() async throws {
        let provider = provider(["/app/port": "80", "/app/name": "a"])
        let config = ConfigReader(provider: provider)
        try await config.watchInt(forKey: "port", default: 1) { ports in
            var ports = ports.makeAsyncIterator()
            #expect(await ports.next(isolation: nil) == 80)
            provider.update { $0.put(["/app/name": "b"]) }
            provider.update { $0.put(["/app/port": "81"]) }
            #expect(await ports.next(isolation: nil) == 81)
            provider.update { $0.put(["/app/port": "eighty"]) }
            #expect(await ports.next(isolation: nil) == 1)
        }
        try await config.watchSnapshot { snapshots in
            var snapshots = snapshots.makeAsyncIterator()
            let first = await snapshots.next(isolation: nil)
            provider.update { $0.put(["/app/name": "c", "/app/port": "82"]) }
            let second = await snapshots.next(isolation: nil)
            #expect(first?.string(forKey: "name") == "b" && first?.int(forKey: "port") == nil)
            #expect(second?.string(forKey: "name") == "c" && second?.int(forKey: "port") == 82)
        }
        #expect("\(provider)" == "KVConfigurationProvider[/app/][2 keys]")
    }

    @Test("an invalid required value throws an error that names its key")
    func required() {
        let config = ConfigReader(provider: provider(["/app/port": "eighty"]))
        #expect(config.int(forKey: "port", default: 1) == 1)
        #expect(
            throws: KVConfigurationError(
                place: "/app/port", cause: #"expected an integer, but found "eighty""#
            )
        ) { try config.requiredInt(forKey: "port") }
    }

    @Test("the cache file round-trips, and only its owner can read it")
    func copy() throws {
        let copy = ConfigurationCache(path: temporaryPath())
        defer { unlink(copy.path) }
        #expect(copy.read() == nil)
        let pairs: [(key: String, value: [UInt8])] = [
            ("/app/a b\"", Array("x \n\"y\"".utf8)), ("/app/binary", [0, 0xff]), ("/app/empty", []),
        ]
        for _ in 1...2 { try copy.write(pairs) }
        let read = try #require(copy.read())
        #expect(read.map(\.key) == pairs.map(\.key) && read.map(\.value) == pairs.map(\.value))
        let attributes = try FileManager.default.attributesOfItem(atPath: copy.path)
        #expect(attributes[.posixPermissions] as? Int == 0o600)

        // A truncated line loses only its own key.
        let whole = try String(contentsOfFile: copy.path, encoding: .utf8)
        try #"\#(whole)"/app/cut" "abc"#.write(
            toFile: copy.path, atomically: false, encoding: .utf8)
        #expect(copy.read()?.count == 3)

        #expect(throws: FileError.self) {
            try ConfigurationCache(path: copy.path + "/x").write(pairs)
        }
    }

    @Test("without a server, startup uses the cache file, starts empty if allowed, or fails")
    func start() async throws {
        var options = KVConfigurationProvider.Options()
        options.cachePath = temporaryPath()
        defer { unlink(options.cachePath ?? "") }
        await #expect(throws: KVClientError.self) {
            _ = try await KVConfigurationProvider(client, prefix: "/app/", options: options)
        }
        options.allowsEmptyStart = true
        let empty = try await KVConfigurationProvider(client, prefix: "/app/", options: options)
        #expect(try empty.value(forKey: "port", type: .int).value == nil)

        try ConfigurationCache(path: options.cachePath ?? "").write([
            ("/app/port", Array("80".utf8)), ("/other/port", Array("81".utf8)),
        ])
        let provider = try await KVConfigurationProvider(client, prefix: "/app/", options: options)
        #expect(try provider.value(forKey: "port", type: .int).value == 80)
        #expect("\(provider)" == "KVConfigurationProvider[/app/][1 keys]")
        await #expect(throws: KVClientError.self) {
            _ = try await provider.fetchValue(forKey: "port", type: .int)
        }
    }
}

extension KVConfigurationProvider {
    func update(_ change: (inout StoredConfiguration) -> StoredConfiguration.UpdateResult) {
        var configuration: StoredConfiguration = current
        _ = change(&configuration)
        publish(configuration)
    }
}
