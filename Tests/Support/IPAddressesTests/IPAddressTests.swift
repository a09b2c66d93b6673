import MartletIPAddresses
import Testing

@Suite("IP addresses") struct IPAddressTests {
    @Test(
        "only lenient parsing accepts a zone",
        arguments: [
            ("fe80:0::1%eth0.1", "fe80::1")
        ])
    func lenient(text: String, expected: String) {
        #expect(IPAddress(text)?.text == expected)
        #expect(IPAddress(strict: text) == nil)
    }

    @Test(
        "malformed addresses are rejected",
        arguments: [
            "", "1..2.3", "1.2.3", "0x1.2.3.4", " 1.2.3.4", "1.2.3.4\0x", "[::1]", "1.2.3.4::",
            "1.2.3.4:80", "010.0.0.1",
        ])
    func malformed(text: String) {
        #expect(IPAddress(text) == nil && IPAddress(strict: text) == nil)
    }

    @Test("strict parsing keeps the family of a mapped address")
    func mapped() {
        #expect(IPAddress(strict: "::ffff:1.2.3.4")?.isIPv6 == true)
        #expect(IPAddress("::ffff:1.2.3.4")?.bytes == [1, 2, 3, 4])
    }

    @Test("a CIDR block compares only its prefix bits")
    func prefixes() throws {
        let base = try #require(IPAddress("10.0.0.0"))
        let other = try #require(IPNetwork("10.0.16.0"))
        for bits in -1...33 {
            #expect(IPNetwork(base, prefixBits: bits).contains(other) == (bits < 20))
        }
    }

    @Test("only an IPv6 host gets brackets")
    func authority() {
        #expect(Authority.text(host: "a.example", port: 0) == "a.example:0")
        #expect(Authority.text(host: "10.0.0.1", port: nil) == "10.0.0.1")
        #expect(Authority.text(host: "fe80::1%eth0", port: 80) == "[fe80::1%eth0]:80")
        #expect(Authority.text(host: "::1", port: nil) == "[::1]")
    }
}
