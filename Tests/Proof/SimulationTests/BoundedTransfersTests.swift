import Testing

@testable import MartletSimulation

@Suite("The bound on snapshot transfers")
struct BoundedTransfersTests {
    @Test("each purge excuses one more wasted transfer in a row", arguments: [0, 3])
    func bound(purges: Int) throws {
        var check = BoundedTransfers()
        for isWasted in [true, true, false] + Array(repeating: true, count: 2 + purges) {
            try check.began(1, to: 2, term: 1, isLastWasted: isWasted, purges: purges)
        }
        #expect(throws: Violation.self) {
            try check.began(1, to: 2, term: 1, isLastWasted: true, purges: purges)
        }
    }
}
