import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Work off the event loop")
struct ForkTests {
    private func filled() -> Member {
        let member = Member.withChangeHistory()
        for lease in Int64(1)...30 { member.grant(lease, ttl: 100 - lease) }
        for number in 0..<300 { member.put("k\(number)", lease: number < 100 ? 1 : 0) }
        return member
    }

    private static func body(of kind: EntryKind) -> [UInt8] {
        var revoke = LeaseRevokeRequest()
        revoke.id = 1
        let nested = txnRequest(else: [.deleteRange(deleteRequest("k", end: "l"))])
        return switch kind {
        case .deleteRange: encoded(deleteRequest("k", end: "l").encode)
        case .leaseRevoke: encoded(revoke.encode)
        case .leaseExpiry: LeaseExpiry(term: 1, ids: [2, 1]).encode()
        default: encoded(txnRequest(then: [.put(putRequest("a", "")), .txn(nested)]).encode)
        }
    }

    @Test(
        "a large entry has no effect until its fork is adopted, and then the same as inline",
        arguments: [EntryKind.deleteRange, .txn, .leaseRevoke, .leaseExpiry])
    func largeEntries(kind: EntryKind) throws {
        let (member, direct) = (filled(), filled())
        let envelope = try Envelope(
            decoding: Envelope.encode(
                kind: kind, origin: Origin(member: 1, boot: 1, sequence: 1),
                body: Self.body(of: kind)))
        let (index, before) = (member.index + 1, member.snapshot())
        #expect(member.store.apply(envelope, index: index, term: 1, .nothing, keyLimit: 99) == nil)
        var fork = member.store.fork()
        _ = fork.apply(envelope, index: index, term: 1)
        let view = member.store.takeView()
        #expect(member.snapshot() == before)

        member.store.adopt(&fork)
        #expect(direct.store.apply(envelope, index: index, term: 1, .nothing, keyLimit: 300) != nil)
        #expect(member.snapshot() == direct.snapshot() && member.snapshot() != before)
        // A view taken while the fork was running still delays trimming.
        member.index = index
        member.compact(member.store.revision)
        #expect(member.store.compactStep(budget: .max) == .heldByView)
        #expect(encodeSnapshot(view) == before)
    }

    /// Applies an entry if it is small enough for the event loop.
    private func isInline(
        _ member: Member, _ kind: EntryKind, _ body: [UInt8], reason: String? = nil
    ) throws -> Bool {
        let extras = EntryExtras(reason: reason.map { Array($0.utf8) }, address: [])
        let envelope = try Envelope(
            decoding: Envelope.encode(
                kind: kind, origin: Origin(member: 1, boot: 1, sequence: 1), time: 1,
                extras: extras.encode()[...], body: body[...]))
        member.index += 1
        return member.store.apply(envelope, index: member.index, term: 1, .nothing, keyLimit: 99)
            != nil
    }

    @Test("a confirmed commit of a range is not applied inline if many changes are unconfirmed")
    func pendingChanges() throws {
        let member = filled()
        #expect(member.confirmedCommit(2, .deleteRange(deleteRequest("k", end: "l"))).error == nil)
        let range = txnRequest(then: [.deleteRange(deleteRequest("x", end: "y"))])
        #expect(try !isInline(member, .confirmedCommit, leaseTransaction(3, range)))
        let key = TxnRequest(putRequest("x", "v"))
        #expect(try isInline(member, .confirmedCommit, leaseTransaction(3, key)))
    }

    @Test("an entry that expires or evicts many change history records is not applied inline")
    func droppedChanges() throws {
        var limits = StoreLimits()
        limits.quotaBytes = 4 << 20
        let member = Member.withChangeHistory(limits)
        for number in 0..<300 { member.put("k\(number)") }
        member.put("martlet/history/kept/", "50")
        member.applyRequest(
            .deleteRange, encoded(deleteRequest("k", end: "kA").encode), because: "old")
        var through: [UInt8] = []
        through.append(littleEndian: member.store.revision)
        #expect(try !isInline(member, .historyExpiry, through))

        func put(_ key: String) -> [UInt8] { encoded(putRequest(key, "v").encode) }
        #expect(try isInline(member, .put, put("a"), reason: "there is room"))
        member.put("b", String(repeating: "x", count: 340_000), because: "nearly full")
        #expect(member.store.changeHistoryStart == 0)
        #expect(try !isInline(member, .put, put("a"), reason: "new"))
        #expect(try !isInline(member, .put, put("kept/a")))
        #expect(try isInline(member, .put, put("a")))
    }

    @Test("a deferred read-only transaction compares at its original revision", arguments: [0, 1])
    func lateComparison(version: Int64) throws {
        let member = filled()
        let request = txnRequest(
            [compare("k", .version, .greater, .version(version), end: "l")],
            then: [.range(rangeRequest("k1", end: "k2"))], else: [.range(rangeRequest("k7"))])
        let header = ResponseHeader(revision: member.store.revision)
        let outcome = try member.store.read(request, maximumOperations: 8)
        #expect(outcome.succeeded == (version == 0))
        var expected: [UInt8] = []
        outcome.encodeResponse(header, into: &expected)
        let large = try member.store.readLater(
            request, header: header, maximumOperations: 8,
            within: RangeBounds(visits: 10, bytes: 1_000), by: nil)
        member.delete("k", end: "l")
        #expect(try large?.encodeAll(on: member.store.takeView()) == expected)
    }

    @Test("deferred hash, lease and last will responses are unaffected by later changes")
    func computedResponses() throws {
        let member = filled()
        #expect(member.confirmedCommit(2, .put(putRequest("p", "v"))).error == nil)
        for lease in Int64(1)...20 {
            #expect(member.will(lease, TxnRequest(putRequest("w", "v"))).error == nil)
        }
        member.revoke(20)
        func prepare(_ bounds: RangeBounds) throws -> [PreparedResponse] {
            let header = ResponseHeader(revision: member.store.revision)
            return [
                try member.store.hashResponse(revision: 200, header: header, within: bounds),
                try member.store.leasesResponse(header: header, by: nil, within: bounds) {
                    UInt64($0.grantedSeconds)
                },
                try member.store.appendingKeys(ofLease: 1, to: [1, 2], within: bounds),
                try member.store.willsResponse(
                    WillsRequest(), header: header, for: nil, within: bounds),
            ]
        }
        let (direct, deferred) = (try prepare(.unbounded), try prepare(.nothing))
        member.revoke(1)
        member.compact(member.store.revision)
        member.trim()
        for pair in zip(direct, deferred) {
            guard case (.message(let expected), .large(let large)) = pair else {
                Issue.record(
                    "expected a direct response without bounds, and a deferred one with them")
                continue
            }
            var readers = RangeReaders()
            readers.start(1, large, on: member.store.takeView())
            var message: [UInt8] = []
            while let step = try readers.step(1, visits: 7, bytes: 100) {
                guard case .bytes(let bytes, _) = step else { continue }
                #expect(bytes.count <= 100)
                message += bytes
            }
            #expect(message == expected)
        }
    }
}
