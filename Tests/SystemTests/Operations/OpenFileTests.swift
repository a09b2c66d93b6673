import Foundation
import MartletProcessSupport
import Testing

/// Idle clients must not use up the file descriptors that the log needs.
@Suite("Open files", .serialized)
struct OpenFileTests {
    private static let limit = 200

    @Test("connections beyond the limit are rejected, and the log can still open new segments")
    func crowded() async throws {
        let cluster = try await ProcessCluster.started(
            size: 1, launcher: ["/bin/sh", "-c", "ulimit -n \(Self.limit); exec \"$0\" \"$@\""])
        let client = try await cluster.connect()
        var idle: [Int32] = []
        defer { for descriptor in idle { close(descriptor) } }
        for _ in 0..<2 * Self.limit { idle.append(try Self.connect(cluster.clientPorts[0])) }
        try await eventually("\(cluster.log(0))") {
            cluster.log(0).contains("rejecting client connections: 150 files are open")
        }
        // Write more than one segment holds.
        let value = String(repeating: "x", count: 1 << 20)
        for number in 0..<40 { _ = try await client.put("k\(number)", value) }
        #expect(cluster.isRunning(0))
        let lines = cluster.log(0).split(separator: "\n").filter { $0.contains("rejecting client") }
        #expect(lines.count <= 10, "the warning must be rate-limited")
        await client.connection.close()
    }

    private static func connect(_ port: Int) throws -> Int32 {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = UInt32(INADDR_LOOPBACK).bigEndian
        let code = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        try #require(descriptor >= 0 && code == 0)
        return descriptor
    }
}
