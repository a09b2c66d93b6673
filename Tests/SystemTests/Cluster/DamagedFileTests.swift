import Testing

@Suite("A data directory with a damaged file", .serialized, .needs(.python3))
struct DamagedFileTests {
    @Test(
        "a start, a check and a restore all find the whole data, or all refuse it",
        arguments: ["stopped", "running", "last_write"])
    func verdict(scenario: String) throws {
        try PythonScript.check("cluster/damaged_files.py", [scenario, PythonScript.programs])
    }
}
