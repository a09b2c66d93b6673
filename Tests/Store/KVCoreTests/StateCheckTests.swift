import Testing

@testable import KVCore

@Suite("State hash comparison")
struct StateCheckTests {
    private func conclusion(_ votes: [UInt64: UInt64], voters: [UInt64]) -> StateCheck.Conclusion {
        var check = StateCheck()
        for (member, hash) in votes { check.note(.init(member: member, hash: hash)) }
        return check.conclusion(voters: voters)
    }

    @Test("the majority of voters decides, and learners are checked but have no vote")
    func conclusions() {
        #expect(conclusion([1: 7], voters: [1, 2, 3]) == .open)
        #expect(
            conclusion([1: 7, 2: 7], voters: [1, 2, 3])
                == .majority(agreeing: [1, 2], differing: []))
        #expect(conclusion([1: 7, 2: 8], voters: [1, 2, 3]) == .split)
        #expect(
            conclusion([1: 7, 2: 8, 3: 8], voters: [1, 2, 3])
                == .majority(agreeing: [2, 3], differing: [1]))
        #expect(conclusion([1: 7, 2: 8, 3: 9], voters: [1, 2, 3]) == .split)
        #expect(conclusion([1: 7, 2: 8], voters: [1]) == .majority(agreeing: [1], differing: [2]))
        #expect(conclusion([1: 7, 2: 8, 3: 8], voters: [1, 4]) == .open)
        #expect(conclusion([1: 7, 2: 8], voters: [1, 2]) == .split)
    }
}
