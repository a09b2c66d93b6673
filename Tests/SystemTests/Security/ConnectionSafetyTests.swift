import Foundation
import MartletProcessSupport
import Testing

@Suite("Connection safety", .needs(.openssl, .python3), .serialized)
struct ConnectionSafetyTests {
    private func check(_ scenario: String) throws {
        try PythonScript.check("tls/connection_safety.py", [scenario, PythonScript.programs])
    }

    @Test(
        "every stage before the first request has a deadline, and idle gRPC clients stay connected")
    func deadlines() throws { try check("deadlines") }

    @Test("the agent's listeners survive running out of file descriptors")
    func descriptors() throws { try check("descriptors") }

    @Test(
        "a large message is charged while it waits, arrives whole, and leaves no memory behind",
        arguments: ["idle", "idle_at_agent", "nearly_sent", "slow_watcher"])
    func largeMessages(scenario: String) throws {
        try PythonScript.check("tls/large_messages.py", [scenario, PythonScript.programs])
    }

    @Test("allowed-cn compares a client's common name")
    func commonNames() throws { try check("common_names") }

    @Test("a pinned leaf certificate is not trusted as an issuer by peers or health checks")
    func pinned() throws { try check("pinned") }
}
