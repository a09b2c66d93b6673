import MartletProcessSupport
import Testing

@Suite("What a canary proves", .serialized, .needs(.python3))
struct CanaryEvidenceTests {
    @Test(
        "a wait needs ready canaries that got the values, and rejections are reported",
        arguments: [
            "effects", "start_only", "readiness", "election", "first_keys", "emptied_prefix",
            "rejections",
        ])
    func scenario(name: String) throws {
        let probe: String = programOfThisBuild("ProviderProbe").path
        try PythonScript.check("programs/canaries.py", [name, PythonScript.programs, probe])
    }
}
