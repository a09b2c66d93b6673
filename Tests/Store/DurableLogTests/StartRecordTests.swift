import MartletTestSupport
import Testing

@testable import MartletDurableLog

@Suite("The start record of a data directory")
struct StartRecordTests {
    @Test("the newest 1,000 start IDs are stored and read back")
    func starts() throws {
        var disk = MemoryDisk()
        var record = try StartRecord.load(from: &disk)
        #expect(record.startIDs == [])
        for number in 1...1_003 { try record.add(UInt64(number), to: &disk) }
        #expect(try StartRecord.load(from: &disk).startIDs == (4...1_003).map { UInt64($0) })
    }

    @Test("a damaged start record is an error")
    func damage() throws {
        var disk = MemoryDisk()
        var record = StartRecord()
        try record.add(77, to: &disk)
        try disk.write(StartRecord.file, offset: 14, bytes: [1])
        #expect(throws: LogError.self) { try StartRecord.load(from: &disk) }
    }
}
