import Foundation
import ProcessSupport
import Testing

@Suite("kvagent on machines with one address family", .serialized)
struct AgentAddressFamilyTests {
    @Test(
        "HTTP, DNS and the TCP proxy listen, and services get the machine's address",
        .needs(.ip, .python3),
        .needs(.networkNamespace),
        arguments: ["ipv4", "ipv6", "ipv4-loopback", "ipv6-loopback"])
    func listeners(network: String) throws {
        let programs = ["kvserver", "kvagent"].map { ProcessCluster.program($0).path }
        let result = try run(
            "python3",
            ["-B", PythonScript.path("agent_families.py")] + programs + [network], limitSeconds: 240
        )
        #expect(result.code == 0, "\(result.output)\(result.errors)")
    }
}
