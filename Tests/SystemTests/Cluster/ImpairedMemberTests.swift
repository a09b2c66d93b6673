import ProcessSupport
import Testing

@Suite("Members that run, but are impaired", .needs(.python3))
struct ImpairedMemberTests {
    @Test("a follower with a hung disk sends its clients away", .needs(.interceptingSyncs))
    func hungDisk() throws { try impaired(scenario: "hung_disk") }

    @Test(
        "clients are served, or told where to go",
        arguments: ["abandoned", "moved", "deleted_directory", "full_stderr"])
    func impaired(scenario: String) throws {
        try PythonScript.check("cluster/impaired.py", [scenario, PythonScript.programs])
    }
}
