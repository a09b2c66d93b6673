import Foundation
import MartletProcessSupport
import Testing

@Suite("kvagent on machines with one address family", .serialized)
struct AgentAddressFamilyTests {
    @Test(
        "HTTP, DNS and the TCP proxy listen, and services get the machine's address",
        .needs(.ip, .python3),
        .needs(.networkNamespace),
        arguments: ["ipv4", "ipv6", "ipv4-loopback", "ipv6-loopback"])
    func listeners(network: String) throws {
        try PythonScript.check("agent/families.py", [network, PythonScript.programs])
    }
}
