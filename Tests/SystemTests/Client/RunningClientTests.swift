import MartletProcessSupport
import Testing

@Suite("Running clients come back by themselves", .needs(.python3), .serialized)
struct RunningClientTests {
    @Test(
        "after new credentials, a denial, a restore and a clone", .needs(.openssl),
        arguments: ["rotation", "refusals", "denial", "restore", "node_record", "clones"])
    func recovery(scenario: String) throws {
        try PythonScript.check("programs/running.py", [scenario, PythonScript.programs])
    }

    @Test("an agent waits for a route to the cluster", .needs(.networkNamespace))
    func route() throws {
        try PythonScript.check("programs/running.py", ["no_route", PythonScript.programs])
    }
}
