import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Large ranges")
struct LargeRangeTests {
    private static let header = ResponseHeader(clusterID: 7, memberID: 8, revision: 1, raftTerm: 9)

    /// Returns the response as it is encoded in one piece.
    private func whole(_ member: Member, _ request: RangeRequest) throws -> [UInt8] {
        var bytes: [UInt8] = []
        try member.rangeOutcome(request).encodeResponse(Self.header, into: &bytes)
        return bytes
    }

    /// Starts reading a range under the ID 1.
    private func begin(
        _ member: Member, _ request: RangeRequest, maxSortedKeys: Int = RangeReaders.maxSortedKeys
    ) throws -> RangeReaders {
        var readers = RangeReaders(maxSortedKeys: maxSortedKeys)
        readers.start(
            1, try member.store.largeRange(request, header: Self.header),
            on: member.store.takeView())
        return readers
    }

    /// Reads a range to its end; `between` runs before each step.
    private func finish(
        _ readers: inout RangeReaders, visits: () -> Int = { 100 }, bytes: () -> Int = { 1_000 },
        between: (inout RangeReaders) -> Void = { _ in }
    ) throws -> [UInt8] {
        var response: [UInt8] = []
        var measured: Int?
        while true {
            between(&readers)
            switch try #require(try readers.step(1, visits: visits(), bytes: bytes())) {
            case .measuring: #expect(measured == nil)
            case .measured(let byteCount): measured = byteCount
            case .bytes(let bytes, let isLast):
                response += bytes
                guard isLast else { continue }
                #expect(measured == response.count)
                return response
            }
        }
    }

    private func change(_ member: Member, _ generator: inout Seeded, keys: Int) {
        let key = "k\(generator.below(keys))"
        switch generator.below(10) {
        case 0: member.delete(key)
        case 1: member.delete(key, end: "k\(generator.below(keys))")
        default:
            member.put(key, String(repeating: "v", count: generator.below(300)))
        }
    }

    private func request(_ generator: inout Seeded, keys: Int, revision: Int64) -> RangeRequest {
        let end = generator.chance(60) ? "\0" : (generator.chance(80) ? "k\(keys / 2)" : "")
        var request = rangeRequest(generator.chance(50) ? "\0" : "k1", end: end)
        func past() -> Int64 { max(1, revision - Int64(generator.below(100))) }
        if generator.chance(30) { request.revision = past() }
        if generator.chance(40) { request.limit = Int64(generator.below(keys * 2)) }
        if generator.chance(40) {
            request.sortOrder = [.none, .ascend, .descend][generator.below(3)]
            request.sortTarget = [.key, .version, .create, .mod, .value][generator.below(5)]
        }
        if generator.chance(20) { request.minModRevision = past() }
        if generator.chance(10) { request.maxModRevision = past() }
        if generator.chance(10) { request.minCreateRevision = past() }
        if generator.chance(10) { request.maxCreateRevision = past() }
        request.keysOnly = generator.chance(20)
        request.countOnly = generator.chance(10)
        return request
    }

    @Test(
        "a range read in steps equals one read at once, despite concurrent writes and new views",
        arguments: 0..<40)
    func equality(seed: Int) throws {
        var generator = Seeded(seed: UInt64(seed))
        let member = Member()
        let keys = 1 + generator.below(400)
        for _ in 0..<(keys * 2) { change(member, &generator, keys: keys) }
        for _ in 0..<20 {
            let request = request(&generator, keys: keys, revision: member.store.revision)
            let expected = try whole(member, request)
            var readers = try begin(member, request)
            var steps = Seeded(seed: generator.next())
            var others = Seeded(seed: generator.next())
            let response = try finish(
                &readers, visits: { 1 + steps.below(1 + keys) },
                bytes: { 1 + steps.below(steps.chance(50) ? 3 : 5_000) },
                between: { readers in
                    if others.chance(30) { change(member, &others, keys: keys) }
                    if others.chance(30) { readers.use(member.store.takeView()) }
                })
            #expect(response == expected)
            #expect(readers.count == 0)
            #expect(readers.viewCount == 0)
        }
    }

    @Test("a sorted range with a limit retains few of the keys that it sorts")
    func pruning() throws {
        let member = Member()
        for number in 0..<15_000 { member.put("k\(number)", "\(number * 7_919 % 15_000)") }
        for (order, target) in [
            (SortOrder.descend, SortTarget.key), (.ascend, .value), (.descend, .mod),
        ] {
            let request = rangeRequest("\0", end: "\0", limit: 10, order: order, target: target)
            var readers = try begin(member, request, maxSortedKeys: 5_000)
            #expect(
                try finish(&readers, visits: { 512 }) == whole(member, request),
                "sorting by \(target) must not retain more than 5,000 keys")
        }
        let all = rangeRequest("\0", end: "\0", order: .descend)
        var readers = try begin(member, all, maxSortedKeys: 5_000)
        #expect(throws: EtcdError.tooManyRequests) { try finish(&readers) }
        #expect(readers.count == 0)
        // A range in key order retains no keys, however many it has.
        var plain = try begin(member, rangeRequest("\0", end: "\0"), maxSortedKeys: 0)
        #expect(try finish(&plain).count > 15_000)
    }

    @Test("each step stays within its limits on keys and bytes")
    func stepSizes() throws {
        let member = Member()
        for number in 0..<2_000 { member.put("k\(number)", String(repeating: "v", count: 100)) }
        var readers = try begin(member, rangeRequest("\0", end: "\0"))
        var measuring = 0
        var sizes: [Int] = []
        while let step = try readers.step(1, visits: 500, bytes: 4_096) {
            switch step {
            case .measuring: measuring += 1
            case .measured: break
            case .bytes(let bytes, _): sizes.append(bytes.count)
            }
        }
        #expect(measuring == 3)
        #expect(sizes.allSatisfy { $0 <= 4_096 + 150 })
        #expect(sizes.count > 50)
    }

    // MARK: - Views

    @Test("a range holds only the newest view until a compaction overtakes it")
    func views() throws {
        let member = Member()
        for number in 0..<100 { member.put("k\(number)") }
        let request = rangeRequest("\0", end: "\0")
        let expected = try whole(member, request)
        var readers = try begin(member, request)
        for round in 0..<5 {
            member.put("k\(round)")
            readers.use(member.store.takeView())
            #expect(readers.viewCount == 1)
        }
        member.compact(member.store.revision)
        readers.use(member.store.takeView())
        #expect(readers.viewCount == 2, "the newest view, and the last one before the compaction")
        #expect(member.store.compactStep(budget: .max) == .heldByView)
        member.put("k1")
        member.compact(member.store.revision)
        readers.use(member.store.takeView())
        #expect(readers.viewCount == 2)
        #expect(try finish(&readers) == expected)
        #expect(readers.viewCount == 0)
        #expect(member.store.compactStep(budget: .max) == .finished)
    }

    @Test("the later versions of a key count as the work of a step", arguments: [false, true])
    func laterVersions(countOnly: Bool) throws {
        let member = Member()
        for number in 0..<10 { member.put("k\(number)") }
        var request = rangeRequest("k", end: "l", revision: member.store.revision)
        request.countOnly = countOnly
        member.delete("k", end: "l")
        for number in 0..<1_000 { member.put("k\(number % 10)") }
        var readers = try begin(member, request)
        var steps = 0
        let response = try finish(&readers, visits: { 50 }, between: { _ in steps += 1 })
        #expect(try response == whole(member, request) && steps >= 10)
    }

    @Test("a range overtaken by a compaction fails after the grace period and releases its view")
    func compacted() throws {
        let member = Member()
        for number in 0..<100 { member.put("k\(number)") }
        var readers = try begin(member, rangeRequest("\0", end: "\0"))
        _ = try readers.step(1, visits: 1_000, bytes: 10)
        _ = try readers.step(1, visits: 1_000, bytes: 10)
        member.put("k1")
        member.compact(member.store.revision)
        readers.use(member.store.takeView())
        for _ in 0..<RangeReaders.heldSweeps {
            readers.sweep(isIdle: false)
            #expect(readers.viewCount == 2)
        }
        readers.sweep(isIdle: false)
        #expect(readers.viewCount == 1)
        #expect(member.store.compactStep(budget: .max) == .finished)
        #expect(throws: EtcdError.compacted) { try readers.step(1, visits: 10, bytes: 10) }
        #expect(readers.count == 0)
        #expect(try readers.step(1, visits: 10, bytes: 10).map { _ in "a step" } == nil)
    }

    @Test("a slow client's range holds no view, and resumes from a newer one")
    func idle() throws {
        let member = Member()
        for number in 0..<100 { member.put("k\(number)") }
        let request = rangeRequest("\0", end: "\0")
        let expected = try whole(member, request)
        var readers = try begin(member, request)
        _ = try readers.step(1, visits: 1_000, bytes: 10)
        _ = try readers.step(1, visits: 1_000, bytes: 10)
        readers.sweep(isIdle: true)
        #expect(readers.viewCount == 0)
        member.delete("\0", end: "\0")
        readers.use(member.store.takeView())
        let rest = try finishEncoding(&readers)
        #expect(expected.suffix(rest.count) == rest[...])
    }

    /// Returns the remaining bytes of the response.
    private func finishEncoding(_ readers: inout RangeReaders) throws -> [UInt8] {
        var rest: [UInt8] = []
        while let step = try readers.step(1, visits: 10, bytes: 100) {
            if case .bytes(let bytes, _) = step { rest += bytes }
        }
        return rest
    }

    @Test("a cancelled range releases its view")
    func end() throws {
        let member = Member()
        for number in 0..<100 { member.put("k\(number)") }
        var readers = try begin(member, rangeRequest("\0", end: "\0"))
        readers.end(1)
        #expect(readers.viewCount == 0)
        member.compact(member.store.revision)
        #expect(member.store.compactStep(budget: .max) == .finished)
    }

    // MARK: - Thresholds

    @Test("a range is large once it exceeds the bound on keys, older versions or bytes")
    func bounds() throws {
        let member = Member()
        for number in 0..<10 { member.put("k\(number)", String(repeating: "v", count: 98)) }
        func fits(_ request: RangeRequest, visits: Int, bytes: Int) throws -> Bool {
            let bounds = RangeBounds(visits: visits, bytes: bytes)
            return try member.store.range(request, within: bounds) != nil
        }
        let all = rangeRequest("\0", end: "\0")
        #expect(try fits(all, visits: 10, bytes: 1_000))
        #expect(try !fits(all, visits: 9, bytes: 1_000))
        #expect(try fits(all, visits: 10, bytes: 901))
        #expect(try !fits(all, visits: 10, bytes: 900), "nine keys already reach the byte bound")
        var few = all
        few.limit = 2
        #expect(try fits(few, visits: 10, bytes: 301), "keys beyond the limit add no bytes")
        #expect(try fits(few, visits: 3, bytes: 1_000), "keys beyond the limit are not visited")
        #expect(try !fits(few, visits: 2, bytes: 1_000), "one key beyond the limit is visited")
        var keysOnly = all
        keysOnly.keysOnly = true
        #expect(try fits(keysOnly, visits: 10, bytes: 19))
        #expect(try fits(rangeRequest("k1"), visits: 1, bytes: 1), "one key is never too large")
        for _ in 0..<20 { member.put("k1") }
        #expect(try fits(rangeRequest("k1"), visits: 1, bytes: 1))
        #expect(try fits(rangeRequest("k1", revision: 11), visits: 21, bytes: 1))
        #expect(try !fits(rangeRequest("k1", revision: 11), visits: 20, bytes: 1))
        #expect(try fits(rangeRequest("k1", revision: 2), visits: 22, bytes: 1))
        #expect(throws: EtcdError.futureRevision) {
            try fits(rangeRequest("k1", revision: 99), visits: 1, bytes: 1)
        }
    }
}
