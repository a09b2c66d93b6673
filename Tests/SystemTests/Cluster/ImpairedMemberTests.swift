import MartletProcessSupport
import Testing

@Suite("Members that run, but are impaired", .needs(.python3))
struct ImpairedMemberTests {
    @Test("a follower with a hung disk sends its clients away", .needs(.interceptingSyncs))
    func hungDisk() throws { try impaired(scenario: "hung_disk") }

    @Test("a member that refuses logins is still diagnosed", .needs(.interceptingSyncs))
    func login() throws { try impaired(scenario: "hung_disk_with_login") }

    @Test(
        "clients are served, or told where to go",
        arguments: [
            "repeated_renewals", "abandoned", "moved", "deleted_directory", "full_stderr",
            "accents", "silent_behind_balancer", "lock_behind_balancer", "stopping", "late_preface",
            "deadlines_behind_balancer",
        ])
    func impaired(scenario: String) throws {
        try PythonScript.check("cluster/impaired.py", [scenario, PythonScript.programs])
    }
}
