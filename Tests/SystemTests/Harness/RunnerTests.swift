import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("The runner of Scripts/test.sh")
struct RunnerTests {
    @Test("failed, unfinished, skipped and deferred tests are all reported", .needs(.python3))
    func accounting() throws {
        let bundle = try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        try PythonScript.check("runner/accounting.py", [bundle])
    }

    @Test("CI's two runs cover every test once, and share one verdict", .needs(.python3))
    func levels() throws { try PythonScript.check("runner/levels.py", [Repository.root.path]) }
}

/// The tests that `accounting.py` gives to the runner. It chooses the outcome of the first.
@Suite("Samples for the runner", .serialized)
struct RunnerSamples {
    private static let environment = ProcessInfo.processInfo.environment
    private static let wanted = environment["MARTLET_TEST_SAMPLE"]

    @Test(.disabled(if: wanted == "skip", "the sample's reason")) func outcome() {
        if Self.wanted == "exit" { exit(0) }
        #expect(Self.environment["ETCDCTL_ENDPOINTS"] == nil)
        #expect(Self.environment["MARTLET_ENDPOINTS"] == nil)
        #expect(Self.wanted != "fail", "the sample's failure")
    }

    @Test(.alone) func alone() { #expect(Self.environment["MARTLET_TEST_SHARED"] != "1") }
}
