import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("Examples/hot-config")
struct HotConfigExampleTests {
    @Test("the application follows every step without a restart", .needs(.curl, .python3))
    func demo() async throws {
        let harness = try await KvctlHarness()
        let demo = Repository.url("Examples/hot-config/demo.sh").path
        let programs = ProcessCluster.program("kvctl").deletingLastPathComponent().path
        // The test process blocks the signal with which the script stops its children.
        let result = try run(
            "env",
            ["--default-signal", "bash", "-c", #"PATH="$0:$PATH" exec "$1""#, programs, demo],
            environment: ["MARTLET_ENDPOINTS": harness.cluster.endpoints],
            limitSeconds: scriptLimitSeconds)
        try #require(result.code == 0, "\(result.output)\(result.errors)")

        let pages = result.output.matches(of: #/web-2: (.*) \(process (\d+)\)/#)
        #expect(
            pages.map(\.1) == [
                "Hello, limit 100", "Hello, limit 200", "Welcome, limit 200", "Welcome, limit 200",
                "Hello, limit 200",
            ])
        #expect(Set(pages.map(\.2)).count == 1)
        #expect(result.output.contains("limits.requests (line 5, column 13): 5000 is greater than"))
        // The subscribers' status reports can remain until their leases expire.
        for prefix in ["hot-config/", "martlet/rules/"] {
            #expect(try harness.kvctl("get", prefix, "--prefix", "--keys-only").output == "")
        }
    }
}
