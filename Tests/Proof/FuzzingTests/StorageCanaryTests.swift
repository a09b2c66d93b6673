import EtcdBackup
import EtcdWire
import KVCore
import MartletCertificates
import MartletRaftCore
import MartletTestSupport
import MartletValidation
import Testing

@testable import MartletDurableLog
@testable import MartletFuzzing
@testable import MartletReplica

@Suite("The fuzz checks of logs, snapshots and members detect each violation")
struct StorageCanaryTests {
    private func recovered() throws -> (RecoveredLog, MemoryDisk) {
        var disk = LogSeeds.short.disk()
        return (try LogRecovery.open(&disk, identity: LogImage.identity), disk)
    }

    @Test("an inconsistent recovered log is detected") func logSense() throws {
        let (log, _) = try recovered()
        try LogTarget.checkConsistency(log)
        var gap = log
        gap.entries.remove(at: 2)
        #expect(breaks("entries are consecutive") { try LogTarget.checkConsistency(gap) })
        var ahead = log
        ahead.commitIndex = ahead.lastIndex + 1
        #expect(
            breaks("the commit index is within the log") { try LogTarget.checkConsistency(ahead) })
    }

    @Test("a log that loses entries after an append is detected") func continuation() throws {
        let (log, disk) = try recovered()
        try LogTarget.checkContinuation(log, disk)
        var other = log
        other.entries[0].bytes = [1]
        #expect(
            breaks("a log keeps its entries after an append") {
                try LogTarget.checkContinuation(other, disk)
            })
        var older = log
        older.entries = []
        #expect(
            breaks("a log can be reopened after an append") {
                try LogTarget.checkContinuation(older, disk)
            })
    }

    @Test("an imported etcd snapshot that cannot be read back is detected") func takenOver() throws
    {
        try EtcdBackupTarget.check(.success(4), takenOver: 3)
        for read in [.success(3), .failure(.damaged)] as [Result<Int, KVCore.SnapshotError>] {
            #expect(
                breaks("an imported store survives a round trip") {
                    try EtcdBackupTarget.check(read, takenOver: 3)
                })
        }
        try EtcdBackupTarget.check(EtcdBackupError.notAnEtcdDatabase)
        #expect(
            breaks("reads stay within the file") {
                try EtcdBackupTarget.check(EtcdBackupError.unreadable(""))
            })
    }

    @Test("a multi-line certificate error and a PEM block that changes are detected")
    func certificates()
        throws
    {
        try CertificateTarget.requireLine("a, b")
        #expect(
            breaks("a certificate error fits on one line") {
                try CertificateTarget.requireLine("a\nb")
            }
        )
        let block = PEMFile.Block(label: "A", bytes: [1, 2, 3])
        try CertificateTarget.check(block, writtenAs: block.text)
        #expect(
            breaks("a PEM block survives a round trip") {
                try CertificateTarget.check(block, writtenAs: Array(block.text.dropLast(20)))
            })
    }

    @Test(
        "an error position outside the input and a rule that changes in a round trip are detected")
    func rules()
        throws
    {
        let rule = try ValidationRule("integer 1..10")
        let fault = try #require(rule.check(Array("11".utf8)))
        try ValueRulesTarget.check(fault.position, in: Array("11".utf8))
        #expect(
            breaks("an error position is within the input") {
                let fault = try #require(try ValidationRule("json").check(Array("{\n\n1".utf8)))
                try ValueRulesTarget.check(fault.position, in: Array("{".utf8))
            })
        try ValueRulesTarget.check(fault, by: rule, of: Array("11".utf8))
        #expect(
            breaks("a rule survives a round trip") {
                try ValueRulesTarget.check(
                    fault, by: try ValidationRule("json"), of: Array("11".utf8))
            })
        #expect(
            breaks("a formatted rule can be parsed") {
                try ValueRulesTarget.check(fault, by: nil, of: Array("11".utf8))
            })
    }

    @Test("the silent loss of a synced batch is detected") func lostBatch() throws {
        let log = LogDamageTarget.logs[0]
        var disk = log.disk
        let whole = try #require(log.states.last)
        try LogDamageTarget.check(whole, of: log, &disk)
        var intact = disk
        #expect(
            breaks("a synced batch is not lost silently") {
                try LogDamageTarget.check(log.states[3], of: log, &intact)
            })
        // If every later batch is corrupt, nothing proves that the batch was synced.
        let batch = log.batches[4]
        var bytes = try disk.bytes(of: LogImage.file(0))
        for place in batch.offset..<bytes.count { bytes[place] = 0 }
        disk.put(LogImage.file(0), bytes)
        try LogDamageTarget.check(log.states[3], of: log, &disk)
        var empty = disk
        empty.put(LogImage.file(0), [UInt8](repeating: 0, count: bytes.count))
        #expect(
            breaks("a log without an intact batch is rejected") {
                try LogDamageTarget.check(log.states[0], of: log, &empty)
            })
    }

    @Test("a snapshot that decodes to a different state is detected") func snapshots() throws {
        var store = StoreSeeds.store(entries: 6)
        var other = StoreSeeds.store(entries: 9)
        let content = StoreSeeds.content(&store)
        try SnapshotContentTarget.check(&store, content)
        let wrong = StoreSeeds.content(&other)
        var isNoticed = breaksSnapshot(&store, wrong, "a decoded store survives a round trip")
        #expect(isNoticed)
        isNoticed = breaksSnapshot(&store, [1, 2, 3], "a decoded store can be decoded again")
        #expect(isNoticed)

        let file = SnapshotFileTarget().seeds()[0]
        let reading = SnapshotFileTarget.read(file, piece: 100)
        let base = try #require(reading.base)
        try SnapshotFileTarget.check(reading, loaded: base)
        var shorter = reading
        shorter.frames.removeLast()
        let changed = shorter
        #expect(
            breaks("chunking does not affect the result") {
                try SnapshotFileTarget.check(reading, changed, fileBytes: file.count)
            })
        #expect(
            breaks("the content size is bounded by LZ4's maximum ratio") {
                try SnapshotFileTarget.check(reading, reading, fileBytes: -10_000)
            })
        var moved = base
        moved.index += 1
        let wrongBase = moved
        #expect(
            breaks("the loaded snapshot matches the file's header") {
                try SnapshotFileTarget.check(reading, loaded: wrongBase)
            })
    }

    private func breaksSnapshot(
        _ store: inout Store, _ content: [UInt8], _ property: String
    ) -> Bool {
        do throws(PropertyViolation) {
            try SnapshotContentTarget.check(&store, content)
            return false
        } catch {
            return error.property == property
        }
    }

    @Test("an entry with a wrong effect on the store is detected") func entries() throws {
        let state: EntryCheck.State = (5, 1, 1)
        try EntryCheck(before: state, after: (6, 2, 2), changeCount: 1, failure: nil).check()
        #expect(
            breaks("the revision increases if and only if a key changes") {
                try EntryCheck(before: state, after: state, changeCount: 1, failure: nil).check()
            })
        #expect(
            breaks("a failure changes nothing") {
                try EntryCheck(before: state, after: (5, 2, 1), changeCount: 0, failure: "no")
                    .check()
            })
        var store = StoreSeeds.store(entries: 6)
        var twin = StoreSeeds.store(entries: 7)
        var breach: PropertyViolation?
        do throws(PropertyViolation) {
            try EntryTarget.checkEqual(&store, &twin)
        } catch {
            breach = error
        }
        #expect(breach?.property == "stores that applied the same entries are equal")
    }

    @Test("wrong responses, and members that stop or lose state, are detected") func calls() throws
    {
        for answers: [Result<[UInt8], RequestFailure>] in [
            [], [.success([]), .success([])],
        ] {
            #expect(
                breaks("a request gets exactly one response") {
                    _ = try ClientRequestTarget.judge(answers, .put)
                })
        }
        #expect(
            breaks("responses are canonical protobuf") {
                _ = try ClientRequestTarget.judge([.success([1])], .put)
            })
        #expect(
            breaks("a barrier's response is empty") {
                _ = try ClientRequestTarget.judge([.success([1])], .barrier)
            })
        let silent = RequestFailure(EtcdError(code: .internal, message: ""))
        #expect(
            breaks("a failure has a code and a message") {
                _ = try ClientRequestTarget.judge([.failure(silent)], .put)
            })
        #expect(
            breaks("no request stops a member") {
                try ClientRequestTarget.checkRunning(.diverged(index: 1, leader: 2))
            })
        #expect(
            breaks("a member restarts with the same state") {
                try ClientRequestTarget.checkRestarted(["3"], ["4"])
            })
    }

    @Test("a member whose state regresses or that sends undecodable frames is detected")
    func members() throws {
        let status = MemberStatus(
            clusterID: 7, id: 1, leader: nil, term: 5, isLeader: false, isTransferring: false,
            isLearner: false, lastIndex: 9, commitIndex: 6, appliedIndex: 6, revision: 3,
            logicalBytes: 0, quotaBytes: 0, stateHash: 0, members: [])
        let changes: [(String, (inout MemberStatus) -> Void)] = [
            ("a term never decreases", { $0.term = 4 }),
            ("the commit index never decreases", { $0.commitIndex = 5 }),
            ("the applied index never decreases", { $0.appliedIndex = 5 }),
            ("applied index <= commit index <= last index", { $0.appliedIndex = 7 }),
            ("applied index <= commit index <= last index", { $0.lastIndex = 5 }),
        ]
        for (property, change) in changes {
            var next = status
            change(&next)
            let wrong = next
            #expect(
                breaks(property) {
                    var watch = MonotonicityCheck(status)
                    try watch.take(wrong)
                })
        }
        var trace = BehaviourTrace()
        #expect(
            breaks("peers can decode every sent frame") {
                try PeerTarget.checkSent([99], to: 2, &trace)
            })
        let frame = Array(PeerTraffic.rare[0].dropFirst())
        try PeerTarget.checkCodec(frame, from: 2)
        #expect(
            breaks("an encoded frame can be decoded") {
                try PeerTarget.checkCodec(frame, from: 2) { _ in [] }
            })
        let other = Array(PeerTraffic.rare[1].dropFirst())
        #expect(
            breaks("a frame survives a round trip") {
                try PeerTarget.checkCodec(frame, from: 2) { _ in other }
            })
        #expect(
            breaks("no frame corrupts the log") {
                _ = try PeerTarget.kind(.log(.missing(file: "x", reason: "y")))
            })
        let disk = LogSeeds.short.disk()
        #expect(
            breaks("terms and committed entries are on disk") {
                try PeerTarget.checkDisk(disk, status)
            })
        #expect(breaks("the disk stays readable") { try PeerTarget.checkDisk(.init(), status) })
    }

    @Test("peer frames and txn input that are parsed inconsistently are detected") func programs() {
        #expect(
            breaks("chunking does not affect the result") {
                try PeerFramingTarget.compare(.init(payloads: [[1]]), .init(payloads: []))
            })
        #expect(
            breaks("an encoded value decodes to the same value") {
                try PeerFramingTarget.checkReadsBack(1, 2)
            })
        #expect(
            breaks("each line is one element") { try TxnTextTarget.check(lines: 2, elements: 1) })
    }
}
