import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Large responses of writes")
struct LargeResponseTests {
    private func filled() -> Member {
        let member = Member()
        for number in 10..<60 {
            member.put("k\(number)", String(repeating: "v", count: 10 * number))
        }
        return member
    }

    private static let everything = RequestOperation.range(rangeRequest("k", end: "l"))
    private static let mixed = txnRequest(then: [
        .range(rangeRequest("k10")), everything, .put(putRequest("k11", "new", prevKV: true)),
        everything, .deleteRange(deleteRequest("k2", end: "k4", prevKV: true)),
        .txn(
            txnRequest(then: [
                .put(putRequest("k70", "")),
                .range(rangeRequest("k", end: "l", limit: 7, order: .descend, target: .mod)),
                .deleteRange(deleteRequest("k3", end: "k5", prevKV: true)),
            ])),
        .range(rangeRequest("k", end: "l", revision: 30)), .range(rangeRequest("none")),
        everything, .put(putRequest("k12", "last")),
    ])
    private static let puts = txnRequest(
        then: (10..<60).map { .put(putRequest("k\($0)", "", prevKV: true)) })
    private static let requests: [(EntryKind, [UInt8])] = [
        (.deleteRange, encoded(deleteRequest("k", end: "l", prevKV: true).encode)),
        (.txn, encoded(puts.encode)), (.txn, encoded(mixed.encode)),
    ]

    @Test(
        "a large response has bounded pieces and the same bytes, despite later writes",
        arguments: 0..<3,
        [0, 1, 2_000])
    func sameBytes(request: Int, budget: Int) throws {
        let (kind, body) = Self.requests[request]
        let header = ResponseHeader(clusterID: 1, memberID: 2, revision: 0, raftTerm: 3)
        let (direct, member) = (filled(), filled())
        var expected: [UInt8] = []
        #expect(direct.apply(kind, body).encodeResponse(header, into: &expected) == .encoded)

        member.index += 1
        let result = member.store.apply(
            try Envelope(decoding: direct.log.last!), index: member.index, term: member.term,
            respondingWithin: RangeBounds(visits: budget, bytes: budget))
        #expect(member.snapshot() == direct.snapshot())
        var message: [UInt8] = []
        try #require(result.encodeResponse(header, into: &message) == .large)
        var readers = RangeReaders()
        readers.start(1, result.largeResponse(header), on: member.store.takeView())
        var random = Seeded(seed: 1)
        while let step = try readers.step(1, visits: 5, bytes: 500) {
            switch step {
            case .measuring: break
            case .measured(let byteCount): #expect(byteCount == expected.count)
            case .bytes(let bytes, _):
                #expect(bytes.count < 1_300)
                message += bytes
            }
            member.put("k\(Int.random(in: 10..<80, using: &random))", "later")
            readers.use(member.store.takeView())
        }
        #expect(message == expected)
    }
}
