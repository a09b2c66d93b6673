import KVCore
import MartletByteCoding
import MartletDurableLog
import MartletRaftCore
import MartletReplica
import MartletTestSupport
import Testing

@testable import MartletFuzzing

/// Regression tests for bugs that fuzzing found, each minimized. Unless noted otherwise, each input
/// trapped before the fix.
@Suite("Regressions found by fuzzing")
struct RegressionTests {
    // MARK: Logs with valid checksums

    private func open(_ change: (inout [LogImage.Batch]) -> Void) throws(LogError) {
        var image = LogSeeds.short
        var batches = image.batches()
        change(&batches)
        image.replace(batches)
        var disk = image.disk()
        _ = try RecoveredReplica.open(
            &disk, identity: LogImage.identity, limits: StoreLimits())
    }

    private func corrupts(_ change: (inout [LogImage.Batch]) -> Void) -> Bool {
        do throws(LogError) {
            try open(change)
            return false
        } catch .corrupt {
            return true
        } catch {
            return false
        }
    }

    /// Encodes an entry record as described in `docs/internals/storage-format.md`.
    private func record(index: UInt64, term: UInt64) -> [UInt8] {
        var record: [UInt8] = [3]
        record.append(littleEndian: index)
        record.append(littleEndian: term)
        record.append(littleEndian: UInt32(0))
        return record
    }

    @Test("a log with numbers close to overflow is corrupt", arguments: [1 << 63, .max])
    func logNumbers(number: UInt64) {
        #expect(corrupts { $0[1].payload += record(index: number, term: 1) })
        #expect(corrupts { $0[0].number = number })
        #expect(corrupts { $0[2].epoch = number })
        // Corrupt the previous batch, so that recovery uses this batch's synced offset.
        #expect(
            corrupts {
                $0[3].number += 1
                $0[4].syncedOffset = number
            })
    }

    @Test("a log entry with index 0 is corrupt")
    func noIndex() {
        #expect(corrupts { $0[1].payload += record(index: 0, term: 0) })
    }

    @Test("a log is corrupt if a term decreases or exceeds the recorded term")
    func logTerms() {
        #expect(corrupts { $0[3].payload = record(index: 1, term: 9) })
        #expect(corrupts { $0[4].payload += [1] + [UInt8](repeating: 0, count: 16) })
    }

    // MARK: Snapshots with valid checksums

    @Test("a snapshot with numbers close to overflow is rejected", arguments: [4, 20, 28])
    func snapshotNumbers(offset: Int) throws {
        var store = StoreSeeds.store(entries: 3)
        var blocks = SnapshotContentTarget.blocks(StoreSeeds.content(&store))
        // The layout is: kind, version, revision, compacted revision, applied index, term.
        for place in (1 + offset)..<(1 + offset + 8) {
            blocks[0][place] = place == offset + 8 ? 0x7f : 0xff
        }
        let content = SnapshotContentTarget.joined(blocks)
        var isRefused = false
        do throws(KVCore.SnapshotError) {
            _ = try SnapshotContentTarget.decode(content, piece: .max)
        } catch {
            isRefused = true
        }
        #expect(isRefused)
    }

    // MARK: Peers

    private func fault(_ scene: UInt8, _ body: Message.Body, term: Term? = nil) throws -> [String] {
        var member = try PeerTarget.member(scene)
        let frame = PeerCodec.encode(
            .raft(
                Message(from: 3, to: 1, term: term ?? member.status.term, body: body),
                entryBytes: []))
        member.handle(.peerFrame(3, frame))
        return member.faults.map(\.reason)
    }

    @Test("a second leader in the same term is reported as a peer fault", arguments: [1, 2])
    func secondLeader(scene: UInt8) throws {
        let faults = try fault(scene, .heartbeat(.init(commitIndex: 0, round: 0)))
        #expect(faults.count == 1 && faults[0].contains("leads term"))
    }

    @Test("a message with the maximum term is reported as a peer fault")
    func terms() throws {
        #expect(
            try fault(1, .timeoutNow, term: .max) == [
                "cannot decode a peer message: \(UInt64.max) is not a valid index or term"
            ])
    }

    @Test("an append that overwrites a committed entry is a peer fault and changes nothing")
    func committed() throws {
        var member = try PeerTarget.member(1)
        let before = member.status
        let entries = (1...(before.lastIndex + 2)).map { _ in
            StoreSeeds.envelope(.noop, [])
        }
        let append = Message.Append(
            previous: .zero,
            entries: entries.map {
                EntryMetadata(term: before.term + 5, digest: 0, byteCount: UInt32($0.count))
            }, commitIndex: 0, round: 0)
        let message = Message(from: 2, to: 1, term: before.term + 5, body: .append(append))
        member.handle(.peerFrame(2, PeerCodec.encode(.raft(message, entryBytes: entries))))
        #expect(before.commitIndex > 0)
        #expect(member.faults.count == 1 && member.faults[0].reason.contains("is committed"))
        #expect(member.status.lastIndex == before.lastIndex && member.status.term == before.term)
    }

    /// Before the fix, the leader proposed the entry without Raft treating it as a configuration.
    @Test(
        "a forwarded configuration or no-op entry is rejected",
        arguments: [EntryKind.configuration, .noop])
    func forwarded(kind: EntryKind) throws {
        var member = try PeerTarget.member(2)
        let before = member.status
        #expect(before.isLeader)
        let entry = Envelope.encode(
            kind: kind, origin: Origin(member: 3, boot: 1, sequence: 1),
            body: PeerTarget.membership.encode())
        member.handle(
            .peerFrame(3, PeerCodec.encode(.forward(term: before.term, envelopes: [entry]))))
        #expect(member.faults.map(\.reason) == ["a forwarded entry is invalid"])
        #expect(member.status.lastIndex == before.lastIndex)
    }
}
