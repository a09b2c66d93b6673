import Testing

@Suite("Waits for a change", .serialized, .needs(.python3))
struct WriteWaitTests {
    @Test(
        "a wait succeeds only if all instances run the values",
        arguments: [
            "applications", "hidden_values", "undeliverable_values", "excluded_values",
            "broken_documents", "failed_reloads", "lapsed_instances", "permissions",
            "pauses", "unready_canaries", "single_turns", "first_starts",
        ])
    func scenario(name: String) throws {
        try PythonScript.check("programs/write_waits.py", [name, PythonScript.programs])
    }

    @Test(
        "the status and every wait know all readers, and a turn drains an agent's instance",
        arguments: [
            "rejections", "jobs", "many_revisions", "commands", "shared_names", "lost_instances",
            "lost_readers", "values", "reasons", "retries", "drains",
        ])
    func readers(name: String) throws {
        try PythonScript.check("programs/readers.py", [name, PythonScript.programs])
    }

    @Test(
        "--service drains this node's instance, and leaves it out after an exit",
        arguments: ["targets", "exits"])
    func services(name: String) throws {
        try PythonScript.check("programs/services.py", [name, PythonScript.programs])
    }
}
