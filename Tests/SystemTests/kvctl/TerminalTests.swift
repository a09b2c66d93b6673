import MartletProcessSupport
import Testing

/// Interactive use of `kvctl`: at a terminal, with Ctrl-C and an editor.
@Suite("kvctl at a terminal", .needs(.python3), .serialized)
struct TerminalTests {
    @Test("Ctrl-C reaches a command once and stops watches and leases, and txn -i and edit work")
    func terminal() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let result = try run(
            "python3",
            [
                PythonScript.path("terminal.py"), ProcessCluster.program("kvctl").path,
                cluster.endpoints,
            ])
        #expect(result.output == "ok\n", "\(result.errors)")
    }

    @Test("Tab completes names as text in bash")
    func bash() throws {
        try PythonScript.check("commands/completion.py", ["bash", PythonScript.programs])
    }

    @Test("Tab completes names as text in zsh", .needs(.zsh))
    func zsh() throws {
        try PythonScript.check("commands/completion.py", ["zsh", PythonScript.programs])
    }

    @Test("completion neither prompts nor waits")
    func silence() throws {
        try PythonScript.check("commands/completion.py", ["silence", PythonScript.programs])
    }
}
