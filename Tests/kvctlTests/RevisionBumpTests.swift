import Testing

@testable import kvctl

@Suite("The default revision bump")
struct RevisionBumpTests {
    private let now: UInt64 = 1_800_000_000_000

    @Test("the bump grows by 10,000 for each second since the first known time")
    func age() {
        #expect(RevisionBump.standard(sourceTimes: [now - 60_000, now], now: now) == 1_000_600_000)
        #expect(RevisionBump.standard(sourceTimes: [0, now - 1_000], now: now) == 1_000_010_000)
    }

    @Test("the bump ignores times that are unknown, reset or in the future")
    func unknownAge() {
        for times: [UInt64] in [[], [0], [1_000], [now + 1], [.max, now - 1_000]] {
            #expect(RevisionBump.standard(sourceTimes: times, now: now) == 1_000_000_000)
        }
    }
}
