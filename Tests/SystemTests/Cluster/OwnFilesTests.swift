import MartletProcessSupport
import Testing

@Suite("A member's own files", .needs(.python3), .serialized)
struct OwnFilesTests {
    @Test(
        "a running member repairs its files, and reports those that it cannot write",
        arguments: ["deleted_files", "replaced_segment", "emptied_directory", "audit_log"])
    func scenario(_ name: String) throws {
        try PythonScript.check("cluster/own_files.py", [name, PythonScript.programs])
    }
}
