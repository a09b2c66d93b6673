import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Counting keys without visiting them")
struct CountTests {
    private static func key(_ number: Int) -> String { "k\(100_000 + number)" }

    private func fill(_ member: Member, _ numbers: Range<Int>) {
        for start in stride(from: numbers.lowerBound, to: numbers.upperBound, by: 100) {
            let part = start..<min(start + 100, numbers.upperBound)
            member.txn(txnRequest(then: part.map { .put(putRequest(Self.key($0), "v")) }))
        }
    }

    private func count(_ keys: Range<Int>, at revision: Int64 = 0) -> RangeRequest {
        var request = rangeRequest(
            Self.key(keys.lowerBound), end: Self.key(keys.upperBound), revision: revision)
        request.countOnly = true
        return request
    }

    @Test(
        "counts in a three-level tree match a set, at current and past revisions", arguments: 1...2)
    func againstSets(seed: Int) throws {
        var generator = Seeded(seed: UInt64(seed))
        var member = Member()
        let size = 9_000
        fill(member, 0..<size)
        #expect(member.store.tree.height >= 3)
        var live = Set(0..<size)
        var past: [(revision: Int64, live: Set<Int>)] = []
        for round in 0..<60 {
            past.append((member.store.revision, live))
            for _ in 0..<40 {
                let number = generator.below(size)
                switch generator.below(40) {
                case 0:
                    let end = min(
                        size, number + generator.below(generator.chance(20) ? 6_000 : 200))
                    member.delete(Self.key(number), end: Self.key(end))
                    live.subtract(number..<end)
                case 1:
                    let part = number..<min(size, number + generator.below(600))
                    fill(member, part)
                    live.formUnion(part)
                case 2..<15:
                    member.delete(Self.key(number))
                    live.remove(number)
                default:
                    member.put(Self.key(number))
                    live.insert(number)
                }
            }
            // Jump ahead, so that some revisions differ only above the 15 bits that a leaf stores.
            if round % 20 == 19 { member.store.revision += 32_768 - Int64(generator.below(60)) }
            if round % 10 == 4 {
                past.removeFirst(past.count / 2)
                member.compact(past[0].revision)
                member.trim()
            }
            if round == 15 { member = Member(try decodeSnapshot(member.snapshot())) }
            for (revision, keys) in [(0, live), past[generator.below(past.count)], past[0]] {
                let start = generator.below(size)
                let range = start..<start + 1 + generator.below(size)
                let expected = Int64(keys.count(where: range.contains))
                var request = count(range, at: revision)
                #expect(try member.rangeOutcome(request).count == expected)
                (request.countOnly, request.limit) = (false, 3)
                let page = try member.rangeOutcome(request)
                #expect(page.count == expected && page.more == (expected > 3))
                var message: [UInt8] = []
                page.encodeResponse(ResponseHeader(), into: &message)
                let large = try member.store.largeRange(request, header: ResponseHeader())
                #expect(try large.encodeAll(on: member.store.takeView()) == message)
            }
        }
    }

    @Test("a page at a pinned revision examines only its keys and those created or deleted since")
    func cost() throws {
        let member = Member()
        fill(member, 0..<10_000)
        let pinned = member.store.revision
        for number in stride(from: 0, to: 10_000, by: 5) { member.put(Self.key(number), "new") }
        for number in stride(from: 1, to: 10_000, by: 500) {
            member.delete(Self.key(number))
            member.put(Self.key(number) + "+")
        }
        var request = count(0..<10_000, at: pinned)
        (request.countOnly, request.limit) = (false, 20)
        let bounds = RangeBounds(visits: 100, bytes: 1 << 20)
        let page = try #require(try member.store.range(request, within: bounds))
        #expect(page.count == 10_000 && page.versions.count == 20)
        let tight = RangeBounds(visits: 30, bytes: 1 << 20)
        #expect(try member.store.range(request, within: tight) == nil)
    }

    @Test("untrimmed tombstones are skipped without being visited")
    func tombstones() throws {
        let member = Member()
        fill(member, 0..<10_000)
        member.delete(Self.key(0), end: Self.key(9_990))
        let request = rangeRequest("k", end: "l")
        let bounds = RangeBounds(visits: 100, bytes: 1 << 20)
        #expect(try member.store.range(request, within: bounds)?.versions.count == 10)
    }
}
