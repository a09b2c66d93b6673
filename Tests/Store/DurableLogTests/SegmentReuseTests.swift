import MartletDurableLog
import MartletTestSupport
import Testing

@Suite("Recycled segments")
struct SegmentReuseTests {
    /// Returns a log that has recycled all its segments, with its base and its last index.
    private func recycledLog() throws -> (disk: MemoryDisk, base: LogBase, last: UInt64) {
        var disk = try freshDisk()
        var driver = LogDriver(
            opening: disk, recovered: try LogRecovery.open(&disk, identity: testIdentity))
        var base = emptyBase
        var last: UInt64 = 0
        for _ in 0..<6 {
            for _ in 0..<40 {
                last += 1
                driver.log.append(
                    .init(entries: [entry(last, size: 900)]), token: last, commitIndex: last - 1)
                driver.settle()
            }
            base = LogBase(index: last - 10, term: 1, chain: 3, configuration: [4])
            driver.log.compact(to: base)
            driver.settle()
        }
        return (driver.disk, base, last)
    }

    /// Returns the segment and the end offset of the last batch.
    private func end(of disk: inout MemoryDisk) throws -> (file: String, offset: Int) {
        let tail = try LogRecovery.open(&disk, identity: testIdentity).tail
        return (SegmentName.file(tail.segment), tail.offset)
    }

    @Test("recovery ignores the stale batches of a recycled segment")
    func earlierLife() throws {
        var (disk, base, last) = try recycledLog()
        let files = try disk.list().filter { $0.hasPrefix("log-") }
        #expect(!files.contains("log-0000000000000001"))
        #expect(files.count <= 3 + smallSettings.maxReadySegments)
        // Make sure that stale batches do follow the last one.
        let (file, offset) = try end(of: &disk)
        let behind = try disk.read(file, offset: offset, byteCount: 512)
        #expect(behind.contains { $0 != 0 })
        let recovered = try LogRecovery.open(&disk, identity: testIdentity)
        #expect(recovered.base == base)
        #expect(recovered.entries == (base.index + 1...last).map { entry($0, size: 900) })
        #expect(recovered.tornTail == nil)
    }

    @Test("new segments are zero-filled unless the log's entries are large")
    func bulk() throws {
        var disk = try freshDisk()
        var driver = LogDriver(
            opening: disk, recovered: try LogRecovery.open(&disk, identity: testIdentity))
        var last: UInt64 = 0
        var isZeroFilled: [Bool] = []
        for size in [40, 3_000, 40] {
            var newest: DiskStep?
            for _ in 0..<100 {
                // The batches are equally large either way.
                let entries = (1...UInt64(max(1, 2_000 / size))).map {
                    entry(last + $0, size: size)
                }
                last += UInt64(entries.count)
                driver.log.append(.init(entries: entries), token: last, commitIndex: 0)
                driver.collect()
                while let step = driver.pending.first?.steps.first {
                    if step.isAllocation { newest = step }
                    _ = driver.performOne()
                }
            }
            if case .create = try #require(newest) {
                isZeroFilled.append(true)
            } else {
                isZeroFilled.append(false)
            }
        }
        #expect(isZeroFilled == [true, false, true])
    }

    @Test(
        "a log whose reserve has been deleted or shortened allocates new segments",
        arguments: [nil, 0, 5_000] as [Int?])
    func deletedReserve(remainingBytes: Int?) throws {
        let disk = try freshDisk()
        var opened = disk
        var driver = LogDriver(
            opening: disk, recovered: try LogRecovery.open(&opened, identity: testIdentity))
        driver.log.expectGrowth(byteCount: 30 * smallSettings.segmentByteCount)
        for index: UInt64 in 1...120 {
            driver.log.append(
                .init(entries: [entry(index, size: 3_000)]), token: index, commitIndex: 0)
            driver.settle()
            guard index == 60 else { continue }
            driver.log.compact(to: LogBase(index: index, term: 1, chain: 3, configuration: []))
            driver.settle()
            let spares = try driver.disk.list().filter { $0.hasSuffix(".tmp") }
            #expect(spares.count > 1)
            for file in spares {
                guard let remainingBytes else {
                    try driver.disk.remove(file)
                    continue
                }
                driver.disk.cut(file, to: remainingBytes)
            }
        }
        #expect(driver.failure == nil)
        #expect(driver.durable.last == 120)
        let recovered = try LogRecovery.open(&driver.disk, identity: testIdentity)
        #expect(recovered.entries == (61...120).map { entry($0, size: 3_000) })
    }

    @Test("a log that grows as expected allocates no segment, and then gives them back")
    func reserve() throws {
        var disk = try freshDisk()
        var driver = LogDriver(
            opening: disk, recovered: try LogRecovery.open(&disk, identity: testIdentity))
        driver.log.expectGrowth(byteCount: 30 * smallSettings.segmentByteCount)
        var last: UInt64 = 0
        var allocations: [Int] = []
        for _ in 0..<4 {
            allocations.append(0)
            for _ in 0..<60 {
                last += 1
                driver.log.append(
                    .init(entries: [entry(last, size: 3_000)]), token: last, commitIndex: 0)
                driver.collect()
                while let operation = driver.pending.first {
                    if operation.steps.first?.isAllocation == true {
                        allocations[allocations.count - 1] += 1
                    }
                    _ = driver.performOne()
                }
            }
            driver.log.compact(to: LogBase(index: last, term: 1, chain: 3, configuration: []))
            driver.settle()
        }
        #expect(allocations[0] > 2 * smallSettings.maxReadySegments && allocations[3] == 0)
        driver.log.expectGrowth(byteCount: 0)
        driver.settle()
        let files = try driver.disk.list().filter { $0 != "identity" }
        #expect(files.count <= 2 + smallSettings.maxReadySegments)
    }

    @Test("a torn batch before stale ones is discarded and reported")
    func tornBatch() throws {
        var (disk, base, last) = try recycledLog()
        var driver = LogDriver(
            opening: disk, recovered: try LogRecovery.open(&disk, identity: testIdentity))
        driver.settle()
        driver.log.append(.init(entries: [entry(last + 1)]), token: 1, commitIndex: 0)
        driver.settle()
        var torn = driver.disk
        let (file, offset) = try end(of: &torn)
        torn.flipBit(in: file, at: offset - 512 + 33)
        let recovered = try LogRecovery.open(&torn, identity: testIdentity)
        #expect(recovered.tornTail == "\(file) at byte \(offset - 512)")
        #expect(recovered.entries == (base.index + 1...last).map { entry($0, size: 900) })
    }

    @Test("damage in a synced batch of a recycled segment is corruption")
    func rot() throws {
        var (disk, _, _) = try recycledLog()
        let (file, _) = try end(of: &disk)
        disk.flipBit(in: file, at: 512 + 33)
        #expect(throws: LogError.self) {
            _ = try LogRecovery.open(&disk, identity: testIdentity)
        }
    }

    @Test("a stale segment header is corruption if a current batch follows it")
    func oldHeader() throws {
        var (disk, _, _) = try recycledLog()
        let (file, _) = try end(of: &disk)
        let first = try #require(disk.list().first { $0.hasPrefix("log-") })
        #expect(first != file)
        try disk.write(file, offset: 0, bytes: disk.read(first, offset: 0, byteCount: 512))
        #expect(throws: LogError.self) {
            _ = try LogRecovery.open(&disk, identity: testIdentity)
        }
    }

    @Test("a renamed segment that still has its old header is treated as unused")
    func renamedOnly() throws {
        var (disk, base, last) = try recycledLog()
        let files = try disk.list().filter { $0.hasPrefix("log-") }
        let (file, _) = try end(of: &disk)
        let ready = try #require(files.first { $0 > file })
        let content = try disk.read(ready, offset: 512, byteCount: 512)
        #expect(content.contains { $0 != 0 })
        // The power fails between the rename and the header write, leaving the stale content.
        try disk.write(ready, offset: 0, bytes: disk.read(files[0], offset: 0, byteCount: 512))
        let recovered = try LogRecovery.open(&disk, identity: testIdentity)
        #expect(recovered.lastIndex == last && recovered.base == base)
    }
}

extension DiskStep {
    fileprivate var isAllocation: Bool {
        switch self {
        case .create, .allocate: true
        default: false
        }
    }
}
