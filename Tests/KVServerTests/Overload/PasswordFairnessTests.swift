import KVCore
import Testing

@testable import KVServer

@Suite("Fair password checks")
struct PasswordFairnessTests {
    private func clients(user: UInt64, address: UInt64) -> [ClientID] {
        [user, address].map { ClientID(group: $0, connection: user << 20 | address) }
    }

    @Test("a login passes a crowd that has one name, and one that has one address")
    func turns() {
        let crowds: [(UInt64) -> [ClientID]] = [
            { clients(user: 1, address: $0) }, { clients(user: $0, address: 1) },
        ]
        for (crowd, modest) in zip(
            crowds, [clients(user: 2, address: 300), clients(user: 300, address: 2)])
        {
            var queue = AlternatingQueue<UInt64>()
            for number in UInt64(1)...300 { queue.append(number, for: crowd(number)) }
            queue.append(0, for: modest)
            #expect((0..<4).map { _ in queue.popFirst() }.contains(0))
        }
    }

    @Test("every check runs once, also under a load that never ends")
    func once() {
        var queue = AlternatingQueue<UInt64>()
        var served: [UInt64] = []
        for number in UInt64(0)..<10_000 {
            queue.append(number, for: clients(user: number % 7 == 0 ? number : 1, address: number))
            if number > 5_000, let next = queue.popFirst() { served.append(next) }
        }
        while let next = queue.popFirst() { served.append(next) }
        #expect(served.sorted() == Array(0..<10_000))
    }

    @Test("a cached result holds for one user, password and hash", arguments: [true, false])
    func cache(isRight: Bool) {
        let cache = PasswordCache()
        cache.insert(cache.check([3], of: [1], hash: [2]), isRight: isRight)
        #expect(cache.result(of: cache.check([3], of: [1], hash: [2])) == isRight)
        let others = [
            cache.check([4], of: [1], hash: [2]), cache.check([3], of: [4], hash: [2]),
            cache.check([3], of: [1], hash: [4]), cache.check([3], of: [1, 2], hash: []),
            cache.check([2, 3], of: [1], hash: []),
        ]
        #expect(others.allSatisfy { cache.result(of: $0) == nil })
    }
}
