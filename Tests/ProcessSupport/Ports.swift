import Foundation
import MartletTestSupport
import Synchronization

/// Hands out ports that no other test process uses.
///
/// The ports below the ephemeral range form blocks. A process claims a block by binding an abstract
/// Unix socket with the block's name, which the kernel releases when the process exits. The Python
/// tests follow the same protocol. A port is handed out once, so it stays free while its server is
/// down.
package enum Ports {
    private struct Exhausted: Error, CustomStringConvertible {
        let description = "every block of test ports is taken; end other test processes"
    }

    private static let all: Range<Int> = 10_240..<32_768
    private static let blockSize = 64
    /// The blocks that have a port of `fixed-ports.txt`.
    private static let reserved: Result<Set<Int>, any Error> = Result {
        let file: URL = Repository.url("Tests/fixed-ports.txt")
        let ports: [Int] = try String(contentsOf: file, encoding: .utf8)
            .split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
        return Set(ports.map { ($0 - all.lowerBound) / blockSize })
    }
    /// What is left of the block that was claimed last.
    private static let unused: Mutex<Range<Int>> = Mutex(0..<0)

    /// Returns ports that are free for TCP and UDP.
    package static func free(_ count: Int) throws -> [Int] {
        try (0..<count).map { _ in try consecutive(1).lowerBound }
    }

    /// Returns a range of up to 64 ports that are free for TCP and UDP.
    package static func consecutive(_ count: Int) throws -> Range<Int> {
        precondition((1...blockSize).contains(count))
        return try unused.withLock { (unused: inout Range<Int>) -> Range<Int> in
            while true {
                if unused.count < count { unused = try claimBlock() }
                let ports: Range<Int> = unused.prefix(count)
                let taken: Int? = ports.last(where: { !isFree($0) })
                unused = ((taken ?? ports.upperBound - 1) + 1)..<unused.upperBound
                if taken == nil { return ports }
            }
        }
    }

    private static func claimBlock() throws -> Range<Int> {
        let blockCount: Int = all.count / blockSize
        let first = Int.random(in: 0..<blockCount)
        for step in 0..<blockCount {
            let block: Int = (first + step) % blockCount
            let start: Int = all.lowerBound + block * blockSize
            if try !reserved.get().contains(block), claim(block) {
                return start..<(start + blockSize)
            }
        }
        throw Exhausted()
    }

    private static func claim(_ block: Int) -> Bool {
        let name = Array("\0martlet-test-ports-\(block)".utf8)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let length: Int = MemoryLayout<sa_family_t>.size + name.count
        // The socket is never closed.
        return boundSocket(AF_UNIX, SOCK_STREAM.rawValue, to: address, length: length) != nil
    }

    private static func isFree(_ port: Int) -> Bool {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        for type in [SOCK_STREAM.rawValue, SOCK_DGRAM.rawValue] {
            let length: Int = MemoryLayout<sockaddr_in>.size
            guard let descriptor = boundSocket(AF_INET, type, to: address, length: length) else {
                return false
            }
            close(descriptor)
        }
        return true
    }

    private static func boundSocket<Address>(
        _ family: Int32, _ type: UInt32, to address: Address, length: Int
    ) -> Int32? {
        let descriptor = socket(family, Int32(type | SOCK_CLOEXEC.rawValue), 0)
        let result: Int32 = withUnsafePointer(to: address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(length))
            }
        }
        if result == 0 { return descriptor }
        close(descriptor)
        return nil
    }
}
