import Foundation
import MartletDurableLog
import MartletProcessSupport
import Testing

/// The messages that an operator sees when flags, ports or files are wrong.
@Suite("Startup errors", .serialized)
struct StartupTests {
    private func kvserver(_ arguments: [String]) throws -> (errors: String, code: Int32) {
        let result = try run(ProcessCluster.program("kvserver").path, arguments)
        return (result.errors, result.code)
    }

    /// A single member that has been started, given data and killed.
    private func stoppedMember() async throws -> ProcessCluster {
        let cluster = try await ProcessCluster.started(size: 1)
        let client = try await cluster.connect()
        for number in 0..<20 { _ = try await client.put("key\(number)", "value") }
        await client.connection.close()
        // SIGKILL, so there is no clean shutdown.
        cluster.kill9(0)
        return cluster
    }

    private func flip(_ file: String, at offset: Int) throws {
        let handle = try FileHandle(forUpdating: URL(fileURLWithPath: file))
        try handle.seek(toOffset: UInt64(offset))
        let byte = try #require(try handle.read(upToCount: 1)?.first)
        try handle.seek(toOffset: UInt64(offset))
        try handle.write(contentsOf: Data([byte ^ 0x20]))
        try handle.close()
    }

    @Test(
        "invalid or contradictory flags are rejected",
        arguments: [
            (["--initial-cluster", "x=http://127.0.0.1:1"], "does not list this member"),
            (["--initial-cluster", "default=http://127.0.0.1:1"], "use the same URLs in both"),
            (["--listen-client-urls", "127.0.0.1"], "use the form http://HOST:PORT"),
            (["--listen-client-urls", "https://127.0.0.1:1"], "needs a certificate"),
            (["--election-timeout", "200"], "less than 5 times"),
            (["--idle-poll", "10001"], "choose 0 to 10000"),
            (["--initial-cluster-state", "old"], "use new or existing"),
            (["--log-level", "loud"], "use debug, info, warn, error"),
        ])
    func flags(arguments: [String], text: String) throws {
        let result = try kvserver(arguments)
        #expect(result.code == 64)
        #expect(result.errors.contains(text), "\(result.errors)")
    }

    @Test("the log names the allocator in use")
    func allocator() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        #expect(cluster.log(0).contains("allocator=\"jemalloc 5."))
    }

    @Test("a port in use is reported")
    func port() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let other = cluster.directory.appendingPathComponent("other").path
        let free = try Ports.free(1)[0]
        let result = try kvserver([
            "--data-dir", other,
            "--listen-client-urls", "http://127.0.0.1:\(cluster.clientPorts[0])",
            "--listen-peer-urls", "http://127.0.0.1:\(free)",
        ])
        #expect(result.code == 1)
        #expect(result.errors.contains("a port is in use"), "\(result.errors)")
    }

    @Test("a first start that fails on a port in use writes no identity")
    func portOfAFirstStart() async throws {
        let other = try await ProcessCluster.started(size: 1)
        let cluster = try ProcessCluster(size: 1)
        // Either the client port or the peer port is in use.
        for (clients, peers) in [
            (other.clientPorts[0], cluster.peerPorts[0]),
            (cluster.clientPorts[0], other.clientPorts[0]),
        ] {
            let result = try kvserver([
                "--name", "wrong", "--data-dir", cluster.dataDirectory(0),
                "--listen-client-urls", "http://127.0.0.1:\(clients)",
                "--listen-peer-urls", "http://127.0.0.1:\(peers)",
            ])
            #expect(result.code == 1)
            #expect(result.errors.contains("a port is in use"), "\(result.errors)")
        }
        try await cluster.startAllAndWait()
    }

    @Test("a data directory that another process uses is rejected")
    func lock() async throws {
        let cluster = try await ProcessCluster.started(size: 1)
        let result = try kvserver(cluster.arguments(0))
        #expect(result.code == 1)
        #expect(result.errors.contains("another process uses the data directory"))
    }

    @Test("the data directory of another member of the same cluster is rejected")
    func exchangedDirectory() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        for position in 0..<3 { #expect(cluster.terminate(position) == 0) }
        var exchanged = cluster.arguments(1)
        exchanged[3] = cluster.dataDirectory(0)
        // Only the name belongs to another member, so it no longer matches the URLs.
        var renamed = cluster.arguments(0)
        renamed[1] = "n1"
        for arguments in [exchanged, renamed] {
            let result = try kvserver(arguments)
            #expect(result.code == 65)
            #expect(result.errors.contains("\"n1\" is member"), "\(result.errors)")
        }
    }

    @Test("a restart uses its data directory and warns about bootstrap settings that differ")
    func restart() async throws {
        let cluster = try await stoppedMember()
        var arguments = cluster.arguments(0)
        let list = try #require(arguments.firstIndex(of: "--initial-cluster"))
        // This list has neither the member's name nor a usable URL.
        arguments[list + 1] = "other=http://127.0.0.1:1"
        try cluster.start(0, arguments)
        try await cluster.waitUntilServing()
        #expect(cluster.log(0).contains("ignoring the bootstrap settings"))
        #expect(cluster.log(0).contains("names=--initial-cluster"))
        let client = try await cluster.connect()
        #expect(try await client.all(prefix: "key").count == 20)
        #expect(cluster.terminate(0) == 0)
        // Unchanged bootstrap flags cause no warning.
        let before = cluster.log(0).count
        try cluster.start(0)
        try await cluster.waitUntilServing()
        #expect(!cluster.log(0).dropFirst(before).contains("bootstrap settings"))
    }

    @Test("an etcd data directory is rejected and left unchanged")
    func etcdDirectory() throws {
        let cluster = try ProcessCluster(size: 1)
        let directory = URL(fileURLWithPath: cluster.dataDirectory(0))
        for folder in ["member/snap", "member/wal"] {
            try FileManager.default.createDirectory(
                at: directory.appendingPathComponent(folder), withIntermediateDirectories: true)
        }
        let database = directory.appendingPathComponent("member/snap/db")
        try Data([1]).write(to: database)
        let result = try kvserver(cluster.arguments(0))
        #expect(result.code == 65)
        #expect(result.errors.contains("data directory of an etcd member"), "\(result.errors)")
        #expect(result.errors.contains("kvctl snapshot restore"))
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == ["member"])
    }

    @Test(
        "a flipped bit in a synced batch, a segment header or the identity file prevents the start",
        arguments: [
            ("log-0000000000000001", 512 + 30), ("log-0000000000000001", 30), ("identity", 20),
        ])
    func rot(file: String, offset: Int) async throws {
        let cluster = try await stoppedMember()
        let path = cluster.dataDirectory(0) + "/" + file
        let before = try Data(contentsOf: URL(fileURLWithPath: path))
        try flip(path, at: offset)
        let result = try kvserver(cluster.arguments(0))
        #expect(result.code == 65)
        #expect(result.errors.contains(file), "\(result.errors)")
        #expect(result.errors.contains("damaged"), "\(result.errors)")
        #expect(result.errors.contains("Remove this member"), "\(result.errors)")
        // Nothing was overwritten, so the member starts once the bit is restored.
        try flip(path, at: offset)
        #expect(try Data(contentsOf: URL(fileURLWithPath: path)) == before)
        try cluster.start(0)
        try await cluster.waitUntilServing()
        let client = try await cluster.connect()
        #expect(try await client.all(prefix: "key").count == 20)
    }

    @Test("a truncated or missing segment prevents the start", arguments: [true, false])
    func missingBytes(truncates: Bool) async throws {
        let cluster = try await stoppedMember()
        let path = cluster.dataDirectory(0) + "/log-0000000000000001"
        if truncates {
            // The rest of the log is lost. The next segment still exists and is empty.
            #expect(truncate(path, 700) == 0)
        } else {
            try FileManager.default.removeItem(atPath: path)
        }
        let result = try kvserver(cluster.arguments(0))
        #expect(result.code == 65)
        #expect(result.errors.contains("log-0000000000000001"), "\(result.errors)")
    }

    @Test("a data directory in an unsupported format is rejected", arguments: [1, 9] as [UInt8])
    func otherFormat(version: UInt8) async throws {
        let cluster = try await stoppedMember()
        let path = cluster.dataDirectory(0) + "/identity"
        var bytes = [UInt8](try Data(contentsOf: URL(fileURLWithPath: path)))
        bytes[8] = version
        let checksum = CRC32C.checksum(bytes.dropLast(4))
        withUnsafeBytes(of: checksum.littleEndian) { bytes.replaceSubrange(44..<48, with: $0) }
        try Data(bytes).write(to: URL(fileURLWithPath: path))
        let result = try kvserver(cluster.arguments(0))
        #expect(result.code == 65)
        #expect(result.errors.contains("start the release that wrote it"), "\(result.errors)")
    }

    @Test("SIGTERM during an entry does not count as a crash")
    func terminatedDuringEntry() async throws {
        let cluster = try await stoppedMember()
        let record = URL(fileURLWithPath: cluster.dataDirectory(0) + "/applying")
        for _ in 0..<3 {
            try cluster.start(0)
            try await cluster.waitUntilServing()
            #expect(cluster.terminate(0) == 0)
            // As if entry 7 had been in progress.
            var bytes = try Data(contentsOf: record)
            bytes[32] = 7
            try bytes.write(to: record)
        }
        // Later crashes count again.
        for _ in 0..<2 {
            try cluster.start(0)
            try await cluster.waitUntilServing()
            cluster.kill9(0)
            var bytes = try Data(contentsOf: record)
            bytes[32] = 7
            try bytes.write(to: record)
        }
        try cluster.start(0)
        try await eventually(cluster.log(0)) { cluster.log(0).contains("stopped this member") }
    }

    @Test("a member that crashed twice on one entry names it and waits", .needs(.curl))
    func hopelessEntry() async throws {
        let cluster = try await stoppedMember()
        let record = cluster.dataDirectory(0) + "/applying"
        // The record that a second crash while applying entry 7 leaves behind.
        var bytes = Data()
        for number in [7, 7, 1] as [UInt64] {
            withUnsafeBytes(of: number.littleEndian) { bytes.append(contentsOf: $0) }
        }
        // The crashes of a release up to 0.7.0, and then of another later one, do not count.
        let url = URL(fileURLWithPath: record)
        let crashes: Data = bytes + Data(count: 8)
        let own: Data = try Data(contentsOf: url)
        for other in [crashes + own.dropFirst(32), crashes + crashes + Data(count: 8)] {
            try other.write(to: url)
            try await cluster.startAllAndWait()
            #expect(cluster.terminate(0) == 0)
        }
        try (Data(count: 32) + crashes + own.suffix(8)).write(to: url)
        try cluster.start(0)
        try await eventually("\(cluster.log(0))") {
            cluster.log(0).contains("entry 7 of the log stopped this member")
        }
        #expect(cluster.isRunning(0))
        try await cluster.waitForReadiness(0, saying: "stopped this member")
        #expect(try ProcessCluster.probe(cluster.clientPorts[0], "/livez").status == 200)
    }
}
