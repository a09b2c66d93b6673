import MartletProcessSupport
import Testing

@Suite("Notices of rolling changes", .serialized, .needs(.python3))
struct RollingNoticeTests {
    @Test(
        "metrics, doctor and waits report what has become of a change",
        arguments: ["blocked_changes", "waits"])
    func scenario(name: String) throws {
        try PythonScript.check("programs/notices.py", [name, PythonScript.programs])
    }
}
