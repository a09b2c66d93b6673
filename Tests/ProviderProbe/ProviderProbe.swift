// The Swift service of Tests/SystemTests/Python/programs/delivery.py.
// Usage: ProviderProbe ENDPOINT NAME,LABELS. It keeps its settings in the file NAME/value, and is
// unready while the file NAME-sick exists. It reads `pool` only at its start, and `nightly` only in
// its validation.

import Configuration
import FoundationEssentials
import Glibc
import KVClient
import KVConfiguration
import KVRollouts

@main
struct ProviderProbe {
    /// A number that passes the validation, and fails later.
    private static let tooMany: Int = 99

    static func main() async {
        do {
            try await run(endpoint: CommandLine.arguments[1], Subscriber(CommandLine.arguments[2]))
        } catch {
            print(error)
            exit(1)
        }
    }

    private static func run(endpoint: String, _ subscriber: Subscriber) async throws {
        let name: String = subscriber.name
        let user = KVClientUser(name: "app", password: "app")
        var connection = KVClientConfiguration(endpoints: try Endpoint.list(endpoint), user: user)
        connection.commandTimeout = .seconds(20)
        var options = KVConfigurationProvider.Options()
        options.validate = { snapshot in
            _ = snapshot.int(forKey: "workers")
            _ = snapshot.int(forKey: "pool")
            _ = snapshot.int(forKey: "nightly")
        }
        options.secrets = ["password"]
        options.isReady = { access(name + "-sick", F_OK) != 0 }
        options.subscriber = subscriber
        options.settlingTime = .seconds(2)
        options.cachePath = name + "/cache"
        options.expandsDocuments = true
        let stored = try await KVConfigurationProvider(
            KVClient(connection), prefix: "/app/", options: options)
        _ = ConfigReader(provider: stored).int(forKey: "pool")
        async let _: Void = stored.run()
        try await ConfigReader(provider: stored).watchSnapshot { snapshots in
            for await snapshot in snapshots {
                let count: Int? = snapshot.int(forKey: "workers")
                let password: String = snapshot.string(forKey: "password", default: "")
                let text: String = count.map { "\($0) \(password)" } ?? ""
                try text.write(toFile: name + "/value", atomically: true, encoding: .utf8)
                guard count == tooMany else { continue }
                try await Task.sleep(for: .milliseconds(300))
                print("failed with too many workers")
                fflush(nil)
                try await stored.reportFailure("too many workers")
            }
        }
    }
}
