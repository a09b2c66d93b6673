import Foundation
import KVCore
import MartletDataDirectory
import MartletDurableLog
import MartletProcessSupport
import Testing

@Suite("A cloned data directory", .serialized)
struct ClonedMemberTests {
    /// Starts a process on a copy of a member's directory, with other ports but the same advertised
    /// peer URL.
    private func startClone(_ copy: String, of cluster: ProcessCluster) throws -> BackgroundCommand
    {
        let ports = try Ports.free(2)
        var arguments = cluster.arguments(2)
        let changes = [
            "--data-dir": copy, "--listen-client-urls": "http://127.0.0.1:\(ports[0])",
            "--listen-peer-urls": "http://127.0.0.1:\(ports[1])",
        ]
        for (flag, value) in changes {
            arguments[try #require(arguments.firstIndex(of: flag)) + 1] = value
        }
        arguments += [
            "--initial-advertise-peer-urls", "http://127.0.0.1:\(cluster.peerPorts[2])",
        ]
        return try BackgroundCommand(
            ProcessCluster.program("kvserver"), arguments, in: cluster.directory)
    }

    private func copyDirectory(of cluster: ProcessCluster) throws -> String {
        let copy = cluster.dataDirectory(2) + "-copy"
        try FileManager.default.copyItem(atPath: cluster.dataDirectory(2), toPath: copy)
        return copy
    }

    /// Checks that the original member still serves writes.
    private func checkServing(_ cluster: ProcessCluster) async throws {
        let client = try await cluster.connect(2)
        for number in 0..<200 { _ = try await client.put("key", "\(number)") }
        await client.connection.close()
    }

    /// Waits until every member has applied the report with the original member's start ID.
    private func waitUntilStartIsRecorded(_ cluster: ProcessCluster) async throws {
        var disk = PosixDisk(directory: cluster.dataDirectory(2))
        let starts: [UInt64] = try StartRecord.load(from: &disk).startIDs
        let start: UInt64 = try #require(starts.last)
        let encoded: Data = withUnsafeBytes(of: start.littleEndian) { Data($0) }
        let segments: [URL] = try FileManager.default.contentsOfDirectory(
            at: URL(fileURLWithPath: cluster.dataDirectory(0)), includingPropertiesForKeys: nil
        ).filter { $0.lastPathComponent.hasPrefix("log-") }
        // Every entry that the process proposes has the ID, in the origin of its `Envelope`.
        let bytesFromKindToStartID = 11
        try await eventually("the report is in the log of n0") {
            try segments.contains { segment in
                let log = try Data(contentsOf: segment)
                var position = log.startIndex
                while let match = log.range(of: encoded, in: position..<log.endIndex) {
                    let kind = log[match.lowerBound - bytesFromKindToStartID]
                    if kind == EntryKind.memberReport.rawValue { return true }
                    position = match.upperBound
                }
                return false
            }
        }
        // A later write commits the entry, and a linearizable read waits until it is applied.
        try #require(try cluster.control("put", "key", "later").code == 0)
        try await cluster.waitUntilServing()
    }

    @Test("a process on a stale copy exits, and the original member keeps serving")
    func olderCopy() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        #expect(cluster.terminate(2) == 0)
        let copy = try copyDirectory(of: cluster)
        try cluster.start(2)
        try await cluster.waitUntilServing()
        try await checkServing(cluster)
        try await waitUntilStartIsRecorded(cluster)

        let clone = try startClone(copy, of: cluster)
        try await eventually("the copy ends") { !clone.isRunning }
        try await checkServing(cluster)
        #expect(cluster.isRunning(2))
    }

    @Test(
        "a clone of a running member is rejected without flooding the log, and the original keeps serving"
    )
    func clone() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        try await checkServing(cluster)
        try await waitUntilStartIsRecorded(cluster)
        let clone = try startClone(try copyDirectory(of: cluster), of: cluster)
        let reason = "a copy of its data directory is running"
        try await eventually("both peers reject one of the two") {
            (0...1).allSatisfy { cluster.log($0).contains(reason) } || !clone.isRunning
        }
        try await checkServing(cluster)
        let lines = cluster.log(0).split(separator: "\n").count { $0.contains(reason) }
        #expect(lines < 20, "the log is flooded")
        // The original's periodic report can make the copy stale before the clone has connected.
        #expect(clone.isRunning || clone.errors.contains("is an older copy"), "\(clone.errors)")
    }
}
