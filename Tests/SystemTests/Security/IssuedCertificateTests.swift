import MartletProcessSupport
import Testing

@Suite("kvctl tls", .needs(.openssl, .python3), .serialized)
struct IssuedCertificateTests {
    private func check(_ scenario: String) throws {
        try PythonScript.check("tls/issued.py", [scenario, PythonScript.programs])
    }

    @Test("strict clients accept a member that has the printed settings", .needs(.curl, .etcdctl))
    func clients() throws { try check("clients") }

    @Test("a client cannot act as a member, nor a member as a user")
    func roles() throws { try check("roles") }

    @Test("only --overwrite replaces files, and a renewed CA keeps its certificates valid")
    func renewal() throws { try check("renewal") }

    @Test("invalid input is explained, and writes nothing")
    func invalidInput() throws { try check("invalid_input") }
}
