import Foundation
import ProcessSupport
import Testing

@Suite("Consul's HTTP API on kvagent", .needs(.python3), .serialized)
struct ConsulAPITests {
    private func check(_ script: String, _ mode: String) throws {
        let programs = ProcessCluster.program("kvagent").deletingLastPathComponent().path
        let arguments =
            [PythonScript.path(script), mode, programs] + (try Ports.free(5)).map(String.init)
        let result = try run("python3", ["-B"] + arguments, limitSeconds: 240)
        #expect(result.code == 0, "\(result.errors)\(result.output)")
    }

    @Test("every route responds as Consul's does")
    func contract() throws { try check("consul_contract.py", "martlet") }

    @Test(
        "the API shares data with etcd clients, enforces access control and survives outages",
        arguments: ["sharing", "overrides", "access", "outages"])
    func agent(scenario: String) throws { try check("consul_agent.py", scenario) }

    @Test("bad input and rejected records affect nothing else", arguments: ["invalid", "rejected"])
    func input(scenario: String) throws { try check("agent_input.py", scenario) }

    @Test(
        "clients cannot take the descriptors that checks need",
        arguments: ["soft_limit", "hard_limit", "new_checks", "shutdown"])
    func descriptors(scenario: String) throws { try check("agent_descriptors.py", scenario) }
}
