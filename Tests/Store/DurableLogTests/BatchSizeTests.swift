import MartletDurableLog
import Testing

@Suite("Batch size")
struct BatchSizeTests {
    /// The usual limit is 2 KiB here, and a quarter of a segment is 4 KiB.
    @Test(
        "large entries share a sync, up to eight entries or the oversized batch limit",
        arguments: [(size: 100, batches: 2), (size: 300, batches: 3), (size: 1_600, batches: 8)])
    func batches(size: Int, batches: Int) throws {
        var disk = try freshDisk()
        let recovered = try LogRecovery.open(&disk, identity: testIdentity)
        var driver = LogDriver(opening: disk, recovered: recovered)
        driver.settle()
        for index in 1...24 as ClosedRange<UInt64> {
            driver.log.append(
                .init(entries: [entry(index, size: size)]), token: index, commitIndex: 0)
        }
        var synced: Set<UInt64> = []
        while driver.performOne() { if let token = driver.durable.last { synced.insert(token) } }
        #expect(synced.count == batches && synced.contains(24))
    }
}
