import MartletProcessSupport
import Testing

@Suite("The manual's table of situations", .serialized, .needs(.python3))
struct DeliveryTableTests {
    @Test(
        "kvctl run, kvctl watch, the agent and the provider behave as documented",
        arguments: [
            "Empty prefix", "Broken document", "Rejected value", "Late failure", "Outage", "Denial",
            "Empty new cluster",
        ])
    func situation(name: String) throws {
        let probe: String = programOfThisBuild("ProviderProbe").path
        try PythonScript.check("programs/delivery.py", [name, PythonScript.programs, probe])
    }
}
