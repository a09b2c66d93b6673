import EtcdWire
import Foundation
import MartletHTTP2
import MartletProcessSupport
import Testing

@testable import KVServer

/// Members whose file system fills up and is freed again, without a restart.
@Suite(
    "A full disk", .serialized,
    .needs(.mounting))
struct FullDiskTests {
    /// A small file system for a member's data directory, with a file that can fill it.
    private final class SmallDisk {
        let directory: String
        private var filler: String { directory + "/filler" }

        init(_ directory: String, mebibytes: Int) throws {
            self.directory = directory
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: true)
            let mount = try run(
                "mount", ["-t", "tmpfs", "-o", "size=\(mebibytes)m", "martlet-test", directory])
            try #require(mount.code == 0, "\(mount.errors)")
        }

        deinit { _ = try? run("umount", ["--lazy", directory]) }

        /// Fills the free space. Preallocated segments stay usable.
        func fill() { _ = try? run("dd", ["if=/dev/zero", "of=\(filler)", "bs=1M"]) }

        func makeRoom() throws { try FileManager.default.removeItem(atPath: filler) }
    }

    private static let value = [UInt8](repeating: 7, count: 100_000)
    private static let begins = "the disk is full: this member rejects writes"
    private static let ends = "disk space is available again"

    private func count(_ text: String, in log: String) -> Int {
        log.components(separatedBy: text).count - 1
    }

    @Test(
        "a member with a full disk lags while the others serve, and catches up when space is freed")
    func oneOfThree() async throws {
        let cluster = try ProcessCluster(size: 3)
        let disk = try SmallDisk(cluster.dataDirectory(2), mebibytes: 160)
        defer { cluster.kill9(2) }
        try await cluster.startAllAndWait()
        disk.fill()
        let client = try await cluster.connect()
        try await concurrently(0..<600, width: 8) { number in
            // If the full member is the leader, puts are rejected while it transfers leadership.
            try await eventually("put \(number)") {
                (try? await client.put("load/\(number)", bytes: Self.value)) != nil
            }
        }
        #expect(try await client.count(prefix: "load/") == 600)
        #expect(cluster.isRunning(2), "\(cluster.log(2))")
        #expect(count(Self.begins, in: cluster.log(2)) == 1, "\(cluster.log(2))")
        #expect(cluster.log(2).contains(disk.directory + "/log-"), "\(cluster.log(2))")
        #expect(count(Self.ends, in: cluster.log(2)) == 0)

        try disk.makeRoom()
        try await eventually("\(cluster.log(2))") { count(Self.ends, in: cluster.log(2)) == 1 }
        try await cluster.waitUntilServing()
        let last = try await client.put("load/last", bytes: [1])
        try await expectEqualHashes(cluster, revision: last)
        await client.connection.close()
    }

    @Test("a read-only data directory fails the health check until it is writable again")
    func readOnly() async throws {
        let cluster = try ProcessCluster(size: 1)
        let directory = cluster.dataDirectory(0)
        defer { cluster.kill9(0) }
        try await cluster.startAllAndWait()
        // The member would stop if it still had to prepare its next segment.
        try await eventually("the second segment") {
            let segment = FileManager.default.contents(atPath: directory + "/log-0000000000000002")
            return segment?.starts(with: "MARTLOG".utf8) == true
        }
        try #require(try run("mount", ["--bind", "-o", "ro", directory, directory]).code == 0)
        defer { _ = try? run("umount", ["--lazy", directory]) }
        try await eventually("the problem") {
            try cluster.control("endpoint", "health").errors.contains("Read-only file system")
        }
        try #require(try run("umount", [directory]).code == 0)
        try await eventually("its end") { try cluster.control("endpoint", "health").code == 0 }
    }

    @Test("a full disk leaves only complete lines in the audit file")
    func auditLines() throws {
        let cluster = try ProcessCluster(size: 1)
        let disk = try SmallDisk(cluster.dataDirectory(0), mebibytes: 1)
        var file = RotatedFile(
            path: disk.directory + "/audit", maxBytes: 1 << 20, maxRotatedFiles: 1)
        defer { file.close() }
        try file.append(Array("first\n".utf8))
        disk.fill()
        #expect(throws: RotatedFile.Failure.self) { try file.append(Self.value + [10]) }
        try disk.makeRoom()
        try file.append(Array("next\n".utf8))
        #expect(try String(contentsOfFile: file.path, encoding: .utf8) == "first\nnext\n")
    }

    @Test(
        "a single member with a full disk rejects writes but serves reads, even after a restart",
        .needs(.curl))
    func alone() async throws {
        let cluster = try ProcessCluster(size: 1)
        let disk = try SmallDisk(cluster.dataDirectory(0), mebibytes: 64)
        defer { cluster.kill9(0) }
        try await cluster.startAllAndWait()
        disk.fill()
        var client = try await cluster.connect()
        var refusal: GRPCCallError?
        var written = 0
        while refusal == nil, written < 1_000 {
            do {
                try await client.put("load/\(written)", bytes: Self.value)
                written += 1
            } catch let error as GRPCCallError {
                refusal = error
            }
        }
        #expect(refusal?.status.code == .resourceExhausted)
        #expect(refusal?.status.message == EtcdError.noSpace.message)
        let detail = refusal?.trailers.first { $0.name == "martlet-detail" }?.value ?? ""
        for part in ["member n0", disk.directory + "/log-", "free space"] {
            #expect(detail.contains(part), "\(detail)")
        }
        #expect(try await client.count(prefix: "load/") == written)

        let health = "http://\(cluster.endpoints)/health"
        #expect(try run("curl", ["-s", health]).output.contains("ALARM NOSPACE"))
        #expect(try run("curl", ["-sf", health + "?exclude=NOSPACE"]).code == 0)
        let gate = try cluster.control("endpoint", "health")
        #expect(gate.code == 1 && gate.errors.contains("disk is full"), "\(gate.errors)")
        disk.fill()
        let backup = cluster.directory.appendingPathComponent("backup").path
        for command in ["save", "status"] {
            let result = try run(
                ProcessCluster.program("kvctl").path,
                ["snapshot", command, backup, "--endpoints", cluster.endpoints])
            #expect(result.code == 0, "\(result.errors)")
        }

        await client.connection.close()
        cluster.kill9(0)
        try cluster.start(0, cluster.arguments(0) + ["--snapshot-format=etcd"])
        try await cluster.waitUntilServing()
        client = try await cluster.connect()
        #expect(try await client.count(prefix: "load/") == written)
        disk.fill()
        let export = try run(
            ProcessCluster.program("kvctl").path,
            ["snapshot", "export", backup + ".db", "--endpoints", cluster.endpoints])
        let keys = written == 1 ? "1 key" : "\(written) keys"
        #expect(export.output.hasSuffix(": \(keys)\n"), "\(export)")
        try disk.makeRoom()
        try await eventually("\(cluster.log(0))") {
            (try? await client.put("load/last", bytes: [1])) != nil
        }
        await client.connection.close()
    }
}
