import Testing

@Suite("The disk space of a large store", .serialized, .needs(.python3))
struct DiskSpaceTests {
    @Test(
        "a backup takes none until a compaction, and a defragmentation frees it",
        arguments: ["backup", "defragment"])
    func space(scenario: String) throws {
        try PythonScript.check("cluster/space.py", [scenario, PythonScript.programs])
    }

    @Test("a stalled backup that another one displaces is told why")
    func displaced() throws {
        try PythonScript.check("cluster/space.py", ["displaced", PythonScript.programs])
    }
}
