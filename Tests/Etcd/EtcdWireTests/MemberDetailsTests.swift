import EtcdMessages
import EtcdWire
import Testing

@Suite("Martlet's additional status fields")
struct MemberDetailsTests {
    private var full: MemberDetails {
        var report = MemberDetails()
        (report.version, report.commit, report.clusterVersion) = ("0.4.0", "0123abc", 7)
        report.wallClockMicroseconds = 1_700_000_000_000_000
        (report.historyBytes, report.leaseBytes, report.syncMicroseconds) = (7, 0, 900)
        (report.openFiles, report.openFileLimit, report.clientFileLimit) = (40, 1_024, 896)
        (report.dataDirectory, report.dataBytes, report.freeDiskBytes) = ("/data", .max, 0)
        return report
    }

    @Test("the details, including zeros, are recovered from a generated decoder's unknown fields")
    func unknownFields() throws {
        var status = Etcdserverpb_StatusResponse()
        status.version = "3.6.0"
        status.dbSizeQuota = 5
        var message: [UInt8] = try status.serializedBytes()
        full.append(to: &message)
        let read = try Etcdserverpb_StatusResponse(serializedBytes: message)
        #expect(read.version == "3.6.0" && read.dbSizeQuota == 5)
        #expect(try MemberDetails(decoding: [UInt8](read.unknownFields.data)[...]) == full)
        #expect(try MemberDetails(decoding: message[...]) == full)
    }

    @Test("a status without details decodes as empty, and truncated details are an error")
    func others() throws {
        var status = Etcdserverpb_StatusResponse()
        status.errors = ["etcdserver: no leader"]
        let message: [UInt8] = try status.serializedBytes()
        #expect(try MemberDetails(decoding: message[...]) == MemberDetails())
        var cut: [UInt8] = []
        full.append(to: &cut)
        #expect(throws: WireError.self) { try MemberDetails(decoding: cut.dropLast()) }
    }
}
