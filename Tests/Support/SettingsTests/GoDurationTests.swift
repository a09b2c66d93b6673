import MartletSettings
import Testing

@Suite("Go durations") struct GoDurationTests {
    @Test(
        "formatting and parsing agree",
        arguments: [
            ("0s", 0), ("999ns", 999), ("1.001µs", 1_001), ("-1.5ms", -1_500_000),
            ("1m0.5s", 60_500_000_000), ("1h0m0s", 3_600_000_000_000),
        ] as [(String, Int64)])
    func roundTrip(text: String, nanoseconds: Int64) {
        #expect(GoDuration.text(nanoseconds: nanoseconds) == text)
        #expect(GoDuration.signedNanoseconds(text) == nanoseconds)
    }

    @Test(
        "Go's syntax has no bare numbers, days or overflow",
        arguments: ["", "-", "5", "1d", "--1s", "1 s", "2562048h"])
    func rejected(text: String) { #expect(GoDuration.signedNanoseconds(text) == nil) }

    @Test("a duration in days must be an integer within the limit")
    func days() {
        #expect(GoDuration.parse("2d", maxDays: 2) == .seconds(172_800))
        #expect(GoDuration.parse("1.5", maxDays: 2) == .milliseconds(1_500))
        for text in ["3d", "-1d", "1.5d", "d"] {
            #expect(GoDuration.parse(text, maxDays: 2) == nil)
        }
    }
}
