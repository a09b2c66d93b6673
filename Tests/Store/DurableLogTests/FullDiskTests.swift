import MartletDurableLog
import MartletTestSupport
import Testing

@Suite("A log on a full disk")
struct FullDiskTests {
    /// Returns a log on a disk with no space for its next segment.
    private func logOnFullDisk() throws -> LogDriver {
        var disk = try freshDisk()
        let recovered = try LogRecovery.open(&disk, identity: testIdentity)
        disk.capacity = disk.usedBytes
        var driver = LogDriver(opening: disk, recovered: recovered)
        driver.settle()
        return driver
    }

    @Test("the log reports a full disk once, fills the active segment, and then waits for space")
    func goesOn() throws {
        var driver = try logOnFullDisk()
        #expect(driver.diskFullReports == [true])
        let shortage = driver.log.allocationError
        #expect(shortage?.kind == .noSpace)
        var last: UInt64 = 0
        repeat {
            last += 1
            driver.log.append(.init(entries: [entry(last, size: 900)]), token: last, commitIndex: 0)
            driver.settle()
        } while driver.durable.contains(last)
        // The entries fill most of the 16 KiB segment.
        #expect(last > 8)
        driver.log.retryAllocation()
        driver.settle()
        #expect(driver.diskFullReports == [true] && !driver.durable.contains(last))
        #expect(driver.failure == nil)

        driver.disk.capacity = .max
        driver.settle()
        #expect(!driver.durable.contains(last), "allocation is retried only on request")
        driver.log.retryAllocation()
        driver.settle()
        #expect(driver.diskFullReports == [true, false])
        #expect(driver.durable.contains(last))
        let recovered = try LogRecovery.open(&driver.disk, identity: testIdentity)
        #expect(recovered.entries == (1...last).map { entry($0, size: 900) })
    }

    @Test(
        "entries within the reported remaining space become durable",
        arguments: [1, 60, 700, 3_000], [false, true])
    func remaining(size: Int, withReserve: Bool) throws {
        var driver = try logOnFullDisk()
        var index: UInt64 = 0
        while LogEntry.recordByteCount(size)
            <= driver.log.remainingEntryBytes(withReserve: withReserve)
        {
            index += 1
            driver.log.append(
                .init(entries: [entry(index, size: size)]), token: index, commitIndex: 0)
            // The estimate must also hold while other entries are queued.
            if index % 3 == 0 { driver.settle() }
        }
        driver.settle()
        #expect(index > 0)
        #expect(driver.durable.max() == index)
        // The reserve still has space for votes.
        guard !withReserve else { return }
        driver.log.append(
            .init(vote: RecordedVote(term: 2, vote: 1)), token: index + 1, commitIndex: 0)
        driver.settle()
        #expect(driver.durable.max() == index + 1)
    }

    @Test("a segment that a snapshot released is recycled although the disk is full")
    func spare() throws {
        var disk = try freshDisk()
        var driver = LogDriver(
            opening: disk, recovered: try LogRecovery.open(&disk, identity: testIdentity))
        let last = try driver.fill(untilBatchIn: "log-0000000000000003")
        disk = driver.disk
        driver.disk.capacity = driver.disk.usedBytes
        let end = last + 20
        for index in last + 1...end {
            driver.log.append(
                .init(entries: [entry(index, size: 900)]), token: index, commitIndex: 0)
            driver.settle()
        }
        let isShort = driver.log.isDiskFull && driver.log.hasOlderSegments
        #expect(isShort)
        driver.log.compact(to: LogBase(index: last, term: 1, chain: 3, configuration: [4]))
        driver.settle()
        #expect(driver.diskFullReports == [true, false])
        #expect(driver.durable.contains(end))
        #expect(driver.failure == nil)
    }

    @Test("a batch write that fails for lack of space stops the log, because it may be partial")
    func batch() throws {
        var driver = try logOnFullDisk()
        driver.log.append(.init(entries: [entry(1)]), token: 1, commitIndex: 0)
        driver.collect()
        let operation = driver.pending.removeFirst()
        let error = DiskError(kind: .noSpace, call: "write", file: "log", reason: "planted")
        driver.log.completed(DiskCompletion(operation: operation.id, result: .failure(error)))
        driver.collect()
        #expect(driver.failure == .disk(error))
    }
}
