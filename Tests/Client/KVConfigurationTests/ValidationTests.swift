import Configuration
import InMemoryLogging
import KVClient
import KVRollouts
import Logging
import Testing

@testable import KVConfiguration

@Suite("The values that a program accepts") struct SnapshotValidationTests {
    private enum Mode: String { case fast }

    @Test(
        "an error or a failed read rejects a snapshot, without quoting the value",
        arguments: [
            ("workers: 4\nmode: fast", nil), ("mode: fast", "x.workers"),
            ("workers: hidden", "workers in /app/x"),
            ("workers: 4\nport: hidden", "port in /app/x"),
            ("workers: 4\nmode: hidden", "x.mode"), ("workers: [hidden", "invalid document"),
        ] as [(String, String?)])
    func rejection(document: String, cause: String?) async {
        var options = KVConfigurationProvider.Options()
        options.validate = { values in
            _ = values.int(forKey: "x.port", default: 80)
            _ = values.string(forKey: "x.mode", as: Mode.self, default: .fast)
            _ = try values.requiredInt(forKey: "x.workers")
        }
        let candidate = StoredConfiguration(["/app/x": document])
        let text =
            await SnapshotValidation.rejection(of: candidate, options)?.description ?? "accepted"
        #expect(text.contains(cause ?? "accepted") && !text.contains("hidden"))
    }

    @Test("a validation that ignores its cancellation rejects the snapshot in time")
    func timeout() async {
        let end = Latch()
        defer { end.open() }
        var options = KVConfigurationProvider.Options()
        options.validationTimeout = .milliseconds(1)
        options.validate = { _ in await Task { await end.wait() }.value }
        let rejection = await SnapshotValidation.rejection(of: StoredConfiguration([:]), options)
        #expect(rejection?.cause.contains("did not finish") == true)
    }

    @Test("a value of the wrong type is logged once, and fails only the rollout that stages it")
    func conversion() throws {
        let log = InMemoryLogHandler()
        var options = KVConfigurationProvider.Options()
        options.logger = Logger(label: "test") { _ in log }
        let client = KVClient(KVClientConfiguration(endpoints: [try Endpoint("127.0.0.1:1")]))
        let provider = KVConfigurationProvider(empty: client, prefix: "/app/", options: options)
        for (value, logCount) in [("four", 1), ("four", 1), ("4", 1), ("four", 2)] {
            provider.update { $0.put(["/app/workers": value]) }
            _ = ConfigReader(provider: provider).int(forKey: "workers", default: 1)
            #expect(log.entries.count == logCount)
        }
        #expect(!"\(log.entries)".contains("four"))
        for (key, errorCount) in [("/app/workers", 1), ("/app/other", 0)] {
            var staged = StagedKeys()
            staged.changed = [Array(key.utf8)]
            #expect(provider.current.errors(staged: staged).count == errorCount)
        }
    }
}
