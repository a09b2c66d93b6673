import MartletProcessSupport
import Testing

@Suite("kvctl in a team's ordinary week", .serialized, .needs(.python3))
struct DailyCommandTests {
    @Test(arguments: ["imports", "permissions", "advice", "overrides", "messages"])
    func scenario(name: String) throws {
        try PythonScript.check("commands/daily.py", [name, PythonScript.programs])
    }
}
