import MartletProcessSupport
import Testing

@Suite("Process trees", .serialized, .needs(.python3))
struct ProcessTreeTests {
    @Test(
        "kvctl is invisible to a command, and answers for its tree",
        arguments: ["like_env", "trees", "terminals", "killed", "restarts", "groups", "overruns"])
    func scenario(name: String) throws {
        try PythonScript.check("programs/trees.py", [name, PythonScript.programs])
    }

    @Test("as PID 1, kvctl reaps every orphan", .needs(.mounting))
    func firstProcess() throws { try scenario(name: "first_process") }
}

@Suite("Programs in containers", .serialized, .needs(.python3))
struct ProgramProbeTests {
    @Test(
        "the probes follow the program, and a watcher of files gets no signal",
        arguments: [
            "health", "declared_liveness", "drains", "alone", "stop_signals", "requests",
            "watched_files", "slow_reloads",
        ])
    func scenario(name: String) throws {
        try PythonScript.check("programs/probes.py", [name, PythonScript.programs])
    }

    @Test("a check follows redirects as a kubelet does, and fails at any other", .needs(.openssl))
    func verdicts() throws { try scenario(name: "verdicts") }
}

@Suite("Delivery and rolling changes", .serialized, .needs(.python3))
struct RollingChangeTests {
    @Test(
        "changes are explained, delivered and taken in turns",
        arguments: [
            "explain", "placeholders", "scheduling", "retries", "files", "turns", "stopping",
            "permissions",
        ])
    func scenario(name: String) throws {
        try PythonScript.check("programs/changes.py", [name, PythonScript.programs])
    }

    @Test(
        "a bad value is kept from the instances",
        arguments: [
            "sources", "supervisors", "canaries", "reloads", "stalls", "checks", "operators",
            "profiles", "jobs", "jobs_in_a_change",
        ])
    func proven(name: String) throws {
        try PythonScript.check("programs/proven.py", [name, PythonScript.programs])
    }
}
