import MartletProcessSupport
import Testing

@Suite("The agent after any start", .needs(.python3), .serialized)
struct AgentStartTests {
    @Test(
        "it owns its state, keeps drains and good files, and applies its settings",
        arguments: [
            "second_agent", "files", "checks", "staged_pair", "interrupted_checks", "drains",
            "settings", "busy_ports",
        ])
    func start(scenario: String) throws {
        try PythonScript.check("agent/starts.py", [scenario, PythonScript.programs])
    }

    @Test(
        "its service has loaded what it reports, and drains stay with their node",
        arguments: [
            "one_command", "hand_edit", "replaced_edit", "edited_command", "failed_restore",
            "node_drains", "ordered_commands", "edited_definitions",
        ])
    func fleet(scenario: String) throws {
        try PythonScript.check("agent/loading.py", [scenario, PythonScript.programs])
    }

    @Test(
        "it copes with what others write, and with what its commands leave running",
        arguments: [
            "half_written", "deployed_together", "chained_once", "guarded_once", "emergency_edit",
            "background_program", "one_spelling",
        ])
    func inputs(scenario: String) throws {
        try PythonScript.check("agent/inputs.py", [scenario, PythonScript.programs])
    }

    @Test(
        "templates outlast a typo and an empty store, and share their watches and lease",
        arguments: ["typos", "busy_input", "empty_store", "many_directories"])
    func templates(scenario: String) throws {
        try PythonScript.check("agent/templates.py", [scenario, PythonScript.programs])
    }

    @Test(
        "it waits for its own address, and serves DNS meanwhile", .needs(.ip),
        .needs(.networkNamespace))
    func lateNetwork() throws {
        try PythonScript.check("agent/late_network.py", [PythonScript.programs])
    }
}
