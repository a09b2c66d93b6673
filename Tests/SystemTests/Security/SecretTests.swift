import MartletProcessSupport
import Testing

@Suite("Secrets", .serialized, .needs(.python3))
struct SecretTests {
    @Test(
        "a secret shows only on request, and leaves the members' files with a purge",
        arguments: [
            "planted_value", "marks", "lasting_marks", "previews", "modes", "purge", "logins",
            "check_reports",
        ])
    func scenario(name: String) throws {
        try PythonScript.check("commands/secret_values.py", [name, PythonScript.programs])
    }

    @Test(
        "an encrypted backup is rotated and read like a plain one", .needs(.age),
        arguments: ["round_trip", "mistakes"])
    func encryptedBackups(name: String) throws {
        try PythonScript.check("recovery/encrypted.py", [name, PythonScript.programs])
    }
}
