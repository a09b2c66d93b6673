import Testing

@testable import MartletAgentCore

@Suite("Retries of a denied key prefix") struct DenialRetriesTests {
    private var retries = DenialRetries()

    private mutating func secondsUntilRetry(_ need: DenialRetries.Need) -> Int? {
        (0...4_000).first { retries.beginRetry(need, after: .seconds($0)) }
    }

    @Test("they become rare while no template needs the prefix")
    mutating func rare() {
        let waits: [Int?] = (1...9).map { _ in secondsUntilRetry(.dispensable) }
        #expect(waits == [0, 60, 120, 240, 480, 960, 1_920, 3_600, 3_600])
        #expect(secondsUntilRetry(.needed) == 0)
        #expect(secondsUntilRetry(.dispensable) == 0)
    }
}
