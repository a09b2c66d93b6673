import MartletProcessSupport
import Testing

@Suite("Service managers and containers", .serialized, .needs(.python3))
struct PlatformTests {
    @Test(
        "the programs follow systemd's conventions",
        arguments: ["notifications", "journal", "thread_priorities"])
    func scenario(name: String) throws {
        try PythonScript.check("programs/platforms.py", [name, PythonScript.programs])
    }

    @Test("kvctl relays no stranger's notification", .needs(.switchingUsers))
    func otherUsers() throws { try scenario(name: "other_users") }

    @Test("as PID 1, every command ends on TERM and INT", .needs(.mounting))
    func firstProcess() throws { try scenario(name: "first_process") }
}
