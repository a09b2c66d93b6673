import MartletTestSupport
import Testing

@testable import MartletDurableLog

@Suite("A log that loses a segment")
struct LostSegmentTests {
    private let first: String = SegmentName.file(1)
    private let second: String = SegmentName.file(2)

    private func driver(on disk: MemoryDisk) throws -> LogDriver {
        var disk = disk
        var driver = LogDriver(
            opening: disk, recovered: try LogRecovery.open(&disk, identity: testIdentity))
        driver.settle()
        return driver
    }

    private func refusal(of disk: MemoryDisk) -> String {
        var disk = disk
        let error = #expect(throws: LogError.self) {
            try LogRecovery.open(&disk, identity: testIdentity)
        }
        return error?.cause ?? ""
    }

    @Test(
        "a deleted successor is created again when it is needed, but only in the log's own directory",
        arguments: [false, true])
    func deletedSuccessor(isDirectoryLost: Bool) throws {
        var driver = try driver(on: freshDisk())
        driver.disk.drop(second)
        driver.log.isDirectoryLost = isDirectoryLost
        driver.log.condemnEarlierRecords()
        driver.log.append(.init(entries: [entry(1)]), token: 1, commitIndex: 0)
        driver.collect()
        let error = DiskError(kind: .missing, call: "open", file: second, reason: "no such file")
        let write = driver.pending.removeFirst()
        driver.log.completed(DiskCompletion(operation: write.id, result: .failure(error)))
        driver.settle()
        let (failure, durable, damage) = (driver.failure, driver.durable, driver.damage)
        #expect(failure == (isDirectoryLost ? .disk(error) : nil))
        #expect(durable.contains(1) != isDirectoryLost && damage.isEmpty == isDirectoryLost)
        let reopened = try LogRecovery.open(&driver.disk, identity: testIdentity)
        #expect(reopened.lastIndex == (isDirectoryLost ? 0 : 1))
    }

    @Test("a condemned segment leaves the log although its last entries were truncated")
    func truncatedEntries() throws {
        var driver = try driver(on: freshDisk())
        driver.log.append(.init(entries: (1...5).map { entry($0) }), token: 1, commitIndex: 0)
        driver.settle()
        driver.log.append(.init(truncation: 2), token: 2, commitIndex: 2)
        driver.settle()
        driver.log.replace(segment: 1)
        driver.settle()
        let needed = driver.log.lastCondemnedEntry
        #expect(needed == 2)
        driver.log.compact(to: LogBase(index: 2, term: 1, chain: 3, configuration: []))
        driver.settle()
        let files = try driver.disk.list()
        let reopened = try LogRecovery.open(&driver.disk, identity: testIdentity)
        #expect(!files.contains(first) && reopened.base.index == 2 && reopened.lastIndex == 2)
    }

    @Test("an emptied segment is refused, also if a full disk has left its successor empty")
    func emptied() throws {
        var driver = try driver(on: freshDisk())
        try driver.fill(untilBatchIn: second)
        driver.disk.cut(second, to: 0)
        #expect(refusal(of: driver.disk).hasPrefix(second))
        driver.disk.cut(SegmentName.file(3), to: 0)
        #expect(refusal(of: driver.disk).hasPrefix(second))
    }

    @Test("the refusal names release 0.10.0 only if that has written the last batch")
    func advice() throws {
        for last: UInt64 in 2...3 {
            var driver = try driver(on: freshDisk())
            try driver.fill(untilBatchIn: SegmentName.file(last))
            driver.disk.cut(SegmentName.file(last), to: 0)
            let cause: String = refusal(of: driver.disk)
            #expect(cause.contains("lost its header") && !cause.contains("0.10.0"), "\(cause)")
        }
        // Like that release, the initialization begins a segment without a truncation.
        var disk = try freshDisk()
        let size = smallSettings.segmentByteCount
        for number: UInt64 in 2...3 { try disk.create(SegmentName.file(number), byteCount: size) }
        let header = SegmentHeader(
            number: 3, epoch: 1, identity: testIdentity, byteCount: UInt64(size))
        try disk.write(SegmentName.file(3), offset: 0, bytes: header.encoded())
        #expect(refusal(of: disk).contains("run 0.10.0"))
    }

    @Test("a deleted segment is missed although the next one has no entry")
    func beforeMarker() throws {
        var driver = try driver(on: freshDisk())
        // The header and two batches precede these, so they fill the segment exactly.
        for index: UInt64 in 1...29 {
            driver.log.append(.init(entries: [entry(index)]), token: index, commitIndex: 0)
            driver.settle()
        }
        driver.log.writeMarker()
        driver.settle()
        try #require(try LogRecovery.open(&driver.disk, identity: testIdentity).tail.segment == 2)
        driver.disk.drop(first)
        #expect(refusal(of: driver.disk).hasPrefix("\(first) is missing"))
    }

    @Test("an unused segment that release 0.10.0 was preparing again is no loss")
    func severalUnused() throws {
        var driver = try driver(on: freshDisk())
        driver.log.append(.init(entries: [entry(1)]), token: 1, commitIndex: 0)
        driver.settle()
        var disk = driver.disk
        let size = smallSettings.segmentByteCount
        for number: UInt64 in 2...4 { try disk.create(SegmentName.file(number), byteCount: size) }
        for number: UInt64 in 3...4 {
            let header = SegmentHeader(
                number: number, epoch: 1, identity: testIdentity, byteCount: UInt64(size))
            try disk.write(SegmentName.file(number), offset: 0, bytes: header.encoded())
        }
        var restarted = try self.driver(on: disk)
        #expect(try restarted.disk.list() == ["identity", first, second])
        #expect(try LogRecovery.open(&restarted.disk, identity: testIdentity).lastIndex == 1)
    }

    @Test(
        "a segment that cannot be read back leaves the log with the next compaction",
        arguments: ["deleted", "emptied", "flipped"], [3, 30] as [UInt64])
    func readBack(damage: String, last: UInt64) throws {
        var driver = try driver(on: freshDisk())
        for index in 1...last {
            driver.log.append(
                .init(entries: [entry(index, size: 900)]), token: index, commitIndex: 0)
            driver.settle()
        }
        switch damage {
        case "deleted": driver.disk.drop(first)
        case "emptied": driver.disk.cut(first, to: 0)
        default: driver.disk.flipBit(in: first, at: 1_600)
        }
        for request: UInt64 in 1...2 {
            driver.log.read(1...1, request: request)
            driver.settle()
            #expect(driver.read[request] == [])
        }
        #expect(driver.damage.count == 1 && driver.damage[0].cause.contains(first))
        let needed = driver.log.lastCondemnedEntry
        let index = try #require(needed)
        driver.log.compact(to: LogBase(index: index, term: 1, chain: 3, configuration: []))
        driver.settle()
        let remaining = driver.log.lastCondemnedEntry
        #expect(remaining == nil && driver.failure == nil)
        let recovered = try LogRecovery.open(&driver.disk, identity: testIdentity)
        #expect(recovered.base.index == index && recovered.lastIndex == last)
    }

    @Test("an obsolete segment that is already gone does not stop the log")
    func obsolete() throws {
        var driver = try driver(on: freshDisk())
        let last = try driver.fill(untilBatchIn: SegmentName.file(5))
        driver.disk.drop(SegmentName.file(3))
        driver.log.compact(to: LogBase(index: last, term: 1, chain: 3, configuration: []))
        driver.settle()
        #expect(driver.failure == nil)
        #expect(try LogRecovery.open(&driver.disk, identity: testIdentity).lastIndex == last)
    }

    @Test("initialization replaces its own remains, but no log that has been used")
    func initialization() throws {
        func initialize(_ disk: inout MemoryDisk) throws {
            disk.drop("identity")
            try LogRecovery.initialize(
                &disk, identity: testIdentity, base: emptyBase, settings: smallSettings)
        }
        var unused = try freshDisk()
        try initialize(&unused)
        var used = try driver(on: unused).disk
        #expect(throws: LogError.self) { try initialize(&used) }
        used.drop(second)
        #expect(throws: LogError.self) { try initialize(&used) }
    }
}
