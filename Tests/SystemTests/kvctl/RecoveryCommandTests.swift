import MartletProcessSupport
import Testing

@Suite("Recovery commands", .needs(.python3))
struct RecoveryCommandTests {
    @Test(
        "a command that is interrupted after any request can be run again",
        arguments: ["history", "confirmations", "changes", "cluster"])
    func interrupted(group: String) throws {
        try PythonScript.check("recovery/interrupted.py", [group, PythonScript.programs])
    }

    @Test(
        "a command says what it cannot do or know",
        arguments: [
            "truncated_record", "other_clients", "omitted_member_list", "wrong_peer_urls",
            "refusing_member",
        ])
    func mistakes(scenario: String) throws {
        try PythonScript.check("recovery/mistakes.py", [scenario, PythonScript.programs])
    }

    @Test(
        "backups outlast a disaster, and doctor sees what would cause one",
        arguments: ["emptied_members", "lost_prefix", "restore_choices", "open_doors", "cut_link"])
    func disasters(scenario: String) throws {
        try PythonScript.check("recovery/disasters.py", [scenario, PythonScript.programs])
    }

    @Test(
        "undo reverts exactly one command's change",
        arguments: ["batches", "unidentified", "applications", "borrowed_id"])
    func identity(scenario: String) throws {
        try PythonScript.check("recovery/identity.py", [scenario, PythonScript.programs])
    }

    @Test(
        "a printed command spares what others have written",
        arguments: ["applications", "rollouts", "keys", "space"])
    func advice(group: String) throws {
        try PythonScript.check("recovery/advice.py", [group, PythonScript.programs])
    }

    @Test("doctor and kvserver check verify a certificate as the peers will", .needs(.openssl))
    func renewedCertificate() throws {
        try PythonScript.check(
            "recovery/mistakes.py", ["renewed_certificate", PythonScript.programs])
    }
}
