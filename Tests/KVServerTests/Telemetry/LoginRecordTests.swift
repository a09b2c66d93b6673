import Testing

@testable import KVServer

@Suite("What a member records of logins")
struct LoginRecordTests {
    @Test("a flood of failures takes few lines, loses no count, and hides no success")
    func flood() {
        var tally = LoginTally()
        let own = (0..<10_000).count {
            tally.add(.init(hasFailed: true, user: [UInt8($0 % 2)], host: "host-\($0 % 500)"))
        }
        let success = tally.add(.init(hasFailed: false, user: [1], host: "host-499"))
        let repeats = tally.takeRepeats()
        #expect(own == 10 && success && repeats.count == 12)
        #expect(repeats.map(\.count).reduce(0, +) == 9_990 && tally.isEmpty)
    }

    @Test("a user is named from the fifth failure until a pause")
    func series() {
        var failures = FailingLogins()
        let minute: UInt64 = 60_000_000
        for step: UInt64 in 0..<5 {
            #expect(failures.users(at: step * minute).isEmpty)
            failures.add(Array("web".utf8), at: step * minute)
        }
        #expect(failures.users(at: 8 * minute).map(\.name) == ["web"])
        #expect(failures.users(at: 9 * minute).isEmpty)
        failures.add(Array("web".utf8), at: 9 * minute)
        #expect(failures.users(at: 9 * minute).isEmpty)
    }
}
