import MartletProcessSupport
import Testing

@Suite("Decisions that must rest on current facts", .needs(.python3), .serialized)
struct CurrentFactsTests {
    private func check(_ scenario: String) throws {
        try PythonScript.check("cluster/facts.py", [scenario, PythonScript.programs])
    }

    @Test("a rebuilt founder stops when its cluster reaches it, stays stopped, and keeps its data")
    func rebuiltFounder() throws { try check("rebuilt_founder") }

    @Test("a lone member with data reports another cluster's claim, and keeps serving")
    func wrongAddress() throws { try check("wrong_address") }

    @Test("TLS connections to a lone plaintext member are only a warning of doctor")
    func missingTLS() throws { try check("missing_tls") }

    @Test(
        "only a certificate that all peers have accepted is exempt from the check", .needs(.openssl)
    )
    func separateAuthorities() throws { try check("separate_authorities") }

    @Test("a restored member gives way to its source cluster, also after a restart")
    func restartedRestore() throws { try check("restarted_restore") }

    @Test("a restored member with writes serves on beside its returning source, and reports it")
    func usedRestore() throws { try check("used_restore") }

    @Test("the restart gate, doctor and the metric report the same problems")
    func unhealthyMembers() throws { try check("unhealthy_members") }

    @Test("behind one address, doctor and member replace ask whom the leader hears")
    func oneAddress() throws { try check("one_address") }

    @Test("a member with port 0 logs and advertises the ports that it got")
    func chosenPorts() throws { try check("chosen_ports") }

    @Test("a quiet watch learns a revision to resume from before its stream ends")
    func quietWatch() throws { try check("quiet_watch") }

    @Test("kvctl lock joins the queue again if its key is deleted while it waits")
    func deletedLockKey() throws { try check("deleted_lock_key") }
}
