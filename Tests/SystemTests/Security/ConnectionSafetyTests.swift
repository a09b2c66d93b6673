import Foundation
import ProcessSupport
import Testing

@Suite("Connection safety", .needs(.openssl, .python3), .serialized)
struct ConnectionSafetyTests {
    private func check(_ scenario: String) throws {
        let programs = ProcessCluster.program("kvagent").deletingLastPathComponent().path
        let script = PythonScript.path("connection_safety.py")
        let result = try run("python3", ["-B", script, scenario, programs], limitSeconds: 240)
        #expect(result.code == 0, "\(result.errors)\(result.output)")
    }

    @Test(
        "every stage before the first request has a deadline, and idle gRPC clients stay connected")
    func deadlines() throws { try check("deadlines") }

    @Test("the agent's listeners survive running out of file descriptors")
    func descriptors() throws { try check("descriptors") }

    @Test("allowed-cn compares a client's common name")
    func commonNames() throws { try check("common_names") }

    @Test("a pinned leaf certificate is not trusted as an issuer by peers or health checks")
    func pinned() throws { try check("pinned") }
}
