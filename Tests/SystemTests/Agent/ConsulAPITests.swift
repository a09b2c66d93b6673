import Foundation
import ProcessSupport
import Testing

@Suite("Consul's HTTP API on kvagent", .needs(.python3), .serialized)
struct ConsulAPITests {
    private func check(_ script: String, _ mode: String) throws {
        try PythonScript.check(script, [mode, PythonScript.programs])
    }

    @Test("every route responds as Consul's does")
    func contract() throws { try check("consul_api/contract.py", "martlet") }

    @Test(
        "the API shares data with etcd clients, enforces access control and survives outages",
        arguments: ["sharing", "overrides", "access", "outages", "consistency"])
    func agent(scenario: String) throws { try check("consul_api/extensions.py", scenario) }

    @Test("bad input and rejected records affect nothing else", arguments: ["invalid", "rejected"])
    func input(scenario: String) throws { try check("agent/bad_input.py", scenario) }

    @Test(
        "clients cannot take the descriptors that checks need",
        arguments: ["soft_limit", "hard_limit", "new_checks", "shutdown"])
    func descriptors(scenario: String) throws { try check("agent/descriptors.py", scenario) }
}
