import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Ranges")
struct RangeTests {
    /// Returns a member with the keys a to e at revisions 2 to 6, whose values sort in reverse.
    private func letters() -> Member {
        let member = Member()
        for (index, key) in ["a", "b", "c", "d", "e"].enumerated() {
            member.put(key, "\(9 - index)")
        }
        return member
    }

    private func keys(_ member: Member, _ request: RangeRequest) throws(EtcdError) -> String {
        try member.range(request).map(\.key).joined()
    }

    @Test("an empty range end selects one key, and \\0 all keys from the start key on")
    func bounds() throws {
        let member = letters()
        #expect(try keys(member, rangeRequest("b")) == "b")
        #expect(try keys(member, rangeRequest("b", end: "d")) == "bc")
        #expect(try keys(member, rangeRequest("b", end: "\0")) == "bcde")
        #expect(try keys(member, rangeRequest("\0", end: "\0")) == "abcde")
        #expect(try keys(member, rangeRequest("d", end: "b")) == "")
        #expect(try keys(member, rangeRequest("d", end: "d")) == "")
    }

    @Test("the fast path for one key encodes the same response as the general path")
    func point() throws {
        let member = letters()
        member.put("b", "2", lease: 0)
        member.put("f", "")
        member.delete("c")
        let header = ResponseHeader(clusterID: 7, memberID: 8, revision: 1, raftTerm: 9)
        var generator = Seeded(seed: 5)
        var points = 0
        for _ in 0..<2_000 {
            var request = rangeRequest(
                ["a", "b", "c", "f", "x"][generator.below(5)],
                limit: Int64(generator.below(3)) - 1,
                order: [.none, .ascend, .descend][generator.below(3)],
                target: [.key, .value, .mod][generator.below(3)])
            request.keysOnly = generator.chance(30)
            request.revision = Int64(generator.below(3)) - 1
            if generator.chance(10) { request.rangeEnd = "z".raw }
            if generator.chance(10) { request.countOnly = true }
            if generator.chance(10) { request.minModRevision = 4 }
            if generator.chance(10) { request.maxModRevision = 4 }
            if generator.chance(10) { request.minCreateRevision = 4 }
            if generator.chance(10) { request.maxCreateRevision = 4 }
            guard let bytes = try member.store.encodePoint(request, header: header) else {
                continue
            }
            points += 1
            var expected: [UInt8] = []
            try member.rangeOutcome(request).encodeResponse(header, into: &expected)
            #expect(bytes == expected, "\(request)")
        }
        #expect(points > 500 && points < 1_500)
        var invalid = rangeRequest("a")
        invalid.sortOrder = .unrecognized(7)
        #expect(throws: EtcdError.invalidSortOption) {
            try member.store.encodePoint(invalid, header: header)
        }
        #expect(throws: EtcdError.emptyKey) {
            try member.store.encodePoint(rangeRequest(""), header: header)
        }
    }

    @Test("count ignores the limit and revision filters, and more reports a truncated result")
    func countAndMore() throws {
        let member = letters()
        var request = rangeRequest("a", end: "\0", limit: 2)
        var outcome = try member.rangeOutcome(request)
        #expect(outcome.versions.count == 2 && outcome.count == 5 && outcome.more)
        request.limit = 5
        outcome = try member.rangeOutcome(request)
        #expect(outcome.versions.count == 5 && outcome.count == 5 && !outcome.more)
        request.limit = 1
        request.minModRevision = 4
        request.maxModRevision = 5
        outcome = try member.rangeOutcome(request)
        #expect(outcome.versions.map { KV($0).key } == ["c"] && outcome.count == 5 && outcome.more)
        request.countOnly = true
        outcome = try member.rangeOutcome(request)
        #expect(outcome.versions.isEmpty && outcome.count == 5 && !outcome.more)
    }

    @Test("without a sort order, a sort target applies only to the first limit + 1 keys")
    func limitBeforeImplicitSort() throws {
        let member = letters()
        // Values 9, 8, 7 are fetched, sorted to c b a, then cut.
        #expect(
            try keys(member, rangeRequest("a", end: "\0", limit: 2, target: .value)) == "cb")
        // With a sort order, all keys are sorted before the limit applies.
        #expect(
            try keys(
                member, rangeRequest("a", end: "\0", limit: 2, order: .ascend, target: .value))
                == "ed")
    }

    @Test("every sort target gives the expected order")
    func sorting() throws {
        let member = letters()
        member.put("a", "0")
        let targets: [(SortTarget, String)] = [
            (.key, "abcde"), (.version, "bcdea"), (.create, "abcde"), (.mod, "bcdea"),
            (.value, "aedcb"),
        ]
        for (target, order) in targets {
            #expect(
                try keys(member, rangeRequest("\0", end: "\0", order: .ascend, target: target))
                    == order)
        }
        #expect(
            try keys(member, rangeRequest("\0", end: "\0", order: .descend, target: .version))
                == "abcde", "ties stay in key order")
        #expect(
            try keys(member, rangeRequest("\0", end: "\0", order: .descend, target: .key))
                == "edcba")
    }

    @Test("future and compacted revisions are rejected")
    func revisions() throws {
        let member = letters()
        #expect(throws: EtcdError.futureRevision) { try member.get("a", revision: 7) }
        #expect(try member.get("e", revision: 6)?.value == "5")
        #expect(try member.get("e", revision: 5) == nil)
        #expect(
            try member.get("a", revision: -3)?.value == "9", "a negative revision is the newest")
        member.compact(4)
        #expect(throws: EtcdError.compacted) { try member.get("a", revision: 3) }
        #expect(try member.get("a", revision: 4)?.value == "9")
    }

    @Test("an empty key and unknown sort options are rejected")
    func invalid() {
        let member = letters()
        #expect(throws: EtcdError.emptyKey) { try member.range(rangeRequest("", end: "b")) }
        #expect(throws: EtcdError.invalidSortOption) {
            try member.range(rangeRequest("a", order: .unrecognized(3)))
        }
        #expect(throws: EtcdError.invalidSortOption) {
            try member.range(rangeRequest("a", target: .unrecognized(5)))
        }
    }
}
