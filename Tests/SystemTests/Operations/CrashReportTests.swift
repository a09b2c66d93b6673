import Foundation
import MartletProcessSupport
import Testing

@Suite("A crash report", .serialized)
struct CrashReportTests {
    @Test(
        "has a backtrace but no registers or memory, which may hold keys and values",
        arguments: [nil, "symbolicate=off,color=no"])
    func content(settings: String?) async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, environment: settings.map { ["SWIFT_BACKTRACE": $0] } ?? [:])
        kill(try cluster.processIdentifier(0), SIGSEGV)
        // Symbolication is slow.
        try await eventually("the report is complete: \(cluster.log(0))") {
            cluster.log(0).contains("Backtrace took")
        }
        let log = cluster.log(0)
        #expect(log.contains("Program crashed") && log.contains("Thread 0"), "\(log)")
        #expect(!log.contains("Registers:"), "\(log)")
    }
}
