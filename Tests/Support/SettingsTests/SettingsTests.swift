import MartletSettings
import Testing

@Suite("Parsing of settings")
struct SettingsTests {
    @Test(
        "an address is a URL, a host with a port, or a host alone",
        arguments: [
            ("http://10.0.0.1:22379", "10.0.0.1", 22_379), ("localhost:1", "localhost", 1),
            ("HTTP://Node1.Example:2379/", "Node1.Example", 2_379),
            (" \"http://a:1//\"\r\n", "a", 1), ("“a:1”", "a", 1),
            ("http://a.example/", "a.example", nil), ("a", "a", nil),
            ("[::1]:2379", "::1", 2_379), ("http://[fe80::1%eth0]", "fe80::1%eth0", nil),
            ("http://::1:2380", "::1", 2_380), ("http://a:0", "a", 0), ("HTTPS://a:1/", "a", 1),
        ] as [(String, String, Int?)])
    func address(text: String, host: String, port: Int?) throws {
        let address = try ServerAddress(text)
        #expect(address.host == host && address.port == port)
        let hasScheme = text.lowercased().contains("://")
        #expect(address.isSecure == (hasScheme ? text.hasPrefix("HTTPS") : nil))
    }

    @Test(
        "an invalid address is rejected with the reason",
        arguments: [
            ("unix:///run/s", "only TCP"), ("unixs:///run/s", "only TCP"),
            ("n1=http://a:1", "the scheme"), ("a:70000", "the port"), ("a:x", "the port"),
            ("a:", "the port"), ("a:1;b:2", "brackets"), ("::1", "brackets"), ("[::1]x", "bracket"),
            (":2379", "the host"), ("http://", "the host"), ("", "the host"), ("a/b:1", "a path"),
            ("a:1 b:2", "commas"),
        ])
    func noAddress(text: String, reason: String) {
        let failure = #expect(throws: ServerAddress.Failure.self) { try ServerAddress(text) }
        #expect(failure?.reason.contains(reason) == true, "\(failure?.reason ?? "")")
    }

    @Test("a list tolerates spaces, quotes and extra commas")
    func list() {
        #expect(SettingText.list("\"a:1, b:2\",") == ["a:1", "b:2"])
        #expect(SettingText.list(" 'a:1' ,\n'b:2' ,, ") == ["a:1", "b:2"])
        #expect(SettingText.list(" , \"\"") == [])
    }

    @Test(
        "durations are parsed in Go's syntax, and a bare number means seconds",
        arguments: [
            ("500ms", 500), ("2s", 2_000), ("1m30s", 90_000), ("1.5s", 1_500), ("3", 3_000),
            ("2h", 7_200_000),
        ])
    func durations(text: String, milliseconds: Int) {
        #expect(GoDuration.parse(text) == .milliseconds(milliseconds))
    }

    @Test("invalid durations are rejected", arguments: ["", "s", "1x", "-1s", "1s2", "1..2s"])
    func noDuration(text: String) {
        #expect(GoDuration.parse(text) == nil)
    }
}
