import MartletDurableLog
import MartletTestSupport
import Testing

@Suite("Records that must leave the disk")
struct CondemnedRecordTests {
    private let secret = [UInt8](repeating: 0xa5, count: 900)

    private func compact(_ driver: inout LogDriver, through index: UInt64) {
        driver.log.compact(to: LogBase(index: index, term: 1, chain: 3, configuration: []))
        driver.settle()
    }

    /// The earlier entries fill segments that are recycled, so that copies are also in the reserve, in
    /// the prepared segment, and in the unused part of the active one.
    @Test(
        "no file keeps a condemned record, whether it was queued, written or recycled",
        arguments: [0, 5, 70, 100, 130] as [UInt64], [false, true])
    func erases(earlier: UInt64, isQueued: Bool) throws {
        var disk = try freshDisk()
        let recovered = try LogRecovery.open(&disk, identity: testIdentity)
        var driver = LogDriver(opening: disk, recovered: recovered)
        let last = earlier + 1
        for index in 1...last {
            let record = LogEntry(index: index, term: 1, bytes: secret)
            driver.log.append(.init(entries: [record]), token: index, commitIndex: 0)
            if index < last || !isQueued { driver.settle() }
            if index == 60 { compact(&driver, through: index) }
        }
        driver.log.condemnEarlierRecords()
        driver.settle()
        driver.log.append(.init(entries: [entry(last + 1)]), token: last + 1, commitIndex: 0)
        driver.settle()
        let needed = driver.log.lastCondemnedEntry
        #expect(needed == last)
        compact(&driver, through: last)

        for file in try driver.disk.list() {
            let size = try #require(try driver.disk.byteCount(of: file))
            let bytes = try driver.disk.read(file, offset: 0, byteCount: size)
            #expect(bytes.firstRange(of: secret.prefix(32)) == nil, "\(file)")
        }
        let reopened = try LogRecovery.open(&driver.disk, identity: testIdentity)
        #expect(reopened.base.index == last && reopened.lastIndex == last + 1)
    }
}
