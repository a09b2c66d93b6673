import MartletProcessSupport
import Testing

@Suite("kvctl in a team's ordinary week", .serialized, .needs(.python3))
struct DailyCommandTests {
    @Test(arguments: ["imports", "permissions", "advice", "overrides", "messages"])
    func scenario(name: String) throws {
        try PythonScript.check("commands/daily.py", [name, PythonScript.programs])
    }

    @Test(
        "the obvious command is safe",
        arguments: [
            "empty_variables", "permanent_keys", "exclusions", "unconfirmed",
            "piped_text", "etcdctl_flags",
        ])
    func safeDefaults(name: String) throws {
        try PythonScript.check("commands/safe_defaults.py", [name, PythonScript.programs])
    }

    @Test(arguments: ["profiles", "advertised_plaintext", "cut_off_holder"])
    func connections(name: String) throws {
        try PythonScript.check("commands/connections.py", [name, PythonScript.programs])
    }
}
