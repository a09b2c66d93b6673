import Foundation
import ProcessSupport
import Testing

@Suite("Consul's sessions, locks and transactions on kvagent", .needs(.python3), .serialized)
struct ConsulLockProcessTests {
    private func check(_ script: String, _ mode: String, ports: Int = 4) throws {
        let programs: String = ProcessCluster.program("kvagent").deletingLastPathComponent().path
        let arguments: [String] =
            [PythonScript.path(script), mode, programs] + (try Ports.free(ports)).map(String.init)
        let result = try run("python3", ["-B"] + arguments, limitSeconds: 240)
        #expect(result.code == 0, "\(result.errors)\(result.output)")
    }

    @Test("every route responds as Consul's does")
    func contract() throws { try check("consul_lock_contract.py", "martlet") }

    @Test("holders do not overlap when the leader dies and agents are cut off, frozen or killed")
    func faults() throws { try check("consul_locks.py", "faults", ports: 13) }

    @Test(
        "sessions survive restarts, watches stay narrow, and access control applies",
        arguments: ["restarts", "watches", "access"])
    func agent(scenario: String) throws { try check("consul_locks.py", scenario) }
}
