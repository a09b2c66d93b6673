import Foundation
import MartletProcessSupport
import MartletServiceProcess
import Testing

/// systemd's side of `Type=notify`: a datagram socket that receives a member's notifications.
private final class NotifySocket {
    private let descriptor: Int32

    /// - Parameter name: A path, or `@` followed by the name of an abstract socket.
    init(_ name: String) throws {
        descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var bytes = Array(name.utf8)
        if name.hasPrefix("@") { bytes[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + bytes.count)
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, length)
            }
        }
        try #require(result == 0)
        var limit = timeval(tv_sec: hangLimitSeconds, tv_usec: 0)
        setsockopt(
            descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    }

    deinit { close(descriptor) }

    func next() -> String {
        var bytes = [UInt8](repeating: 0, count: 4_096)
        let count = recv(descriptor, &bytes, bytes.count, 0)
        return String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
    }
}

@Suite("systemd notifications", .serialized)
struct ServiceManagerTests {
    @Test("a member reports when it is ready and when it stops", arguments: [true, false])
    func notify(isAbstract: Bool) async throws {
        let cluster = try ProcessCluster(size: 1)
        let path = cluster.directory.appendingPathComponent("notify").path
        let name = isAbstract ? "@\(cluster.directory.lastPathComponent)" : path
        let socket = try NotifySocket(name)
        cluster.environment["NOTIFY_SOCKET"] = name
        try cluster.startAll()
        #expect(socket.next().split(separator: "\n").first == "READY=1")
        // The member must already be listening when it reports READY.
        let client = try await cluster.connect()
        await client.connection.close()
        #expect(cluster.terminate(0) == 0)
        #expect(socket.next().split(separator: "\n").first == "STOPPING=1")
    }

    @Test("a member reports that it is waiting for its peers")
    func waiting() async throws {
        let cluster = try ProcessCluster(size: 2)
        let name = cluster.directory.appendingPathComponent("notify").path
        let socket = try NotifySocket(name)
        cluster.environment["NOTIFY_SOCKET"] = name
        try cluster.start(0)
        let lines = socket.next().split(separator: "\n")
        #expect(lines.first == "READY=1")
        #expect(
            lines.last?.contains("n1 (http://127.0.0.1:\(cluster.peerPorts[1])) does not") == true)
        try cluster.start(1)
        try await cluster.waitUntilServing()
        #expect(cluster.terminate(0) == 0)
    }
}
