import MartletProcessSupport
import Testing

@Suite("Copies of a cluster, and exchanged machines", .needs(.python3), .serialized)
struct CopiedClusterTests {
    private func check(_ scenario: String) throws {
        try PythonScript.check("cluster/copies.py", [scenario, PythonScript.programs])
    }

    @Test("a client ignores other clusters among its endpoints, and follows a restore")
    func staging() throws { try check("staging") }

    @Test("in a long outage, a client follows a restore at another endpoint, and no earlier copy")
    func restoreElsewhere() throws { try check("restore_elsewhere") }

    @Test("a client stays with its cluster when a balancer also leads to another")
    func stagingBehindBalancer() throws { try check("staging_behind_balancer") }

    @Test("a client returns to its cluster after a balancer has led only to others")
    func outageBehindBalancer() throws { try check("outage_behind_balancer") }

    @Test("a lock's waiter stays queued while its member is silent")
    func silentMember() throws { try check("silent_member") }

    @Test("a watch notices a restored cluster that first rejects its token")
    func rejectedToken() throws { try check("rejected_token") }

    @Test("a created watch does not end an outage, but the read that follows it does")
    func watchWithoutQuorum() throws { try check("watch_without_quorum") }

    @Test("a running client follows its profile's endpoints")
    func newEndpoints() throws { try check("new_endpoints") }

    @Test(
        "clients, operators and tokens after a restore",
        arguments: ["joined_members", "edited_profile", "fenced_login", "web_tokens", "token_keys"])
    func afterRestore(_ scenario: String) throws {
        try PythonScript.check("recovery/restored.py", [scenario, PythonScript.programs])
    }

    @Test("a copy that has run elsewhere neither stops nor silences members")
    func rehearsal() throws { try check("rehearsal") }

    @Test("a stale member does not vote although it cannot dial the peer that knows")
    func unreachableWitness() throws { try check("unreachable_witness") }
}
