import Foundation
import MartletProcessSupport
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

    @Test("an HTTP check accepts the responses that Consul's accepts")
    func checks() throws { try check("consul_api/check_contract.py", "martlet") }

    @Test(
        "readers are right after a restart or a restore, and tell keys apart by their bytes",
        arguments: ["cached_dns", "guarded_file", "encodings", "reused_revisions"])
    func readers(scenario: String) throws { try check("agent/readers.py", scenario) }

    @Test("bad input and rejected records affect nothing else", arguments: ["invalid", "rejected"])
    func input(scenario: String) throws { try check("agent/bad_input.py", scenario) }

    @Test(
        "clients cannot take the descriptors that checks need",
        arguments: ["soft_limit", "hard_limit", "new_checks", "shutdown"])
    func descriptors(scenario: String) throws { try check("agent/descriptors.py", scenario) }
}
