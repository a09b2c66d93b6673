import Foundation
import MartletProcessSupport
import Testing

@Suite("Consul's sessions, locks and transactions on kvagent", .needs(.python3), .serialized)
struct ConsulLockProcessTests {
    private func check(_ script: String, _ mode: String) throws {
        try PythonScript.check(script, [mode, PythonScript.programs])
    }

    @Test("every route responds as Consul's does")
    func contract() throws { try check("consul_api/lock_contract.py", "martlet") }

    @Test(
        "holders do not overlap when the leader dies and agents are cut off, frozen or killed",
        .alone)
    func faults() throws { try check("consul_api/locks.py", "faults") }

    @Test("after an outage, an agent that has acknowledged a write also serves reads")
    func recovery() throws { try check("consul_api/locks.py", "recovery") }

    @Test(
        "sessions survive restarts, watches stay narrow, and access control applies",
        arguments: ["restarts", "watches", "ends", "access"])
    func agent(scenario: String) throws { try check("consul_api/locks.py", scenario) }
}
