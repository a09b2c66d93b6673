import Foundation
import MartletDataDirectory
import MartletDurableLog
import Testing

@testable import KVServer

@Suite("Files of a data directory")
struct PosixDiskTests {
    private func withDirectory(_ body: (String) throws -> Void) throws {
        let directory = NSTemporaryDirectory() + "posix-disk-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try body(directory)
    }

    @Test(
        "a file of any size can be removed, and its name reused",
        arguments: [false, true], [0, 1, 8 << 20, (8 << 20) + 1, 20 << 20])
    func remove(isBulk: Bool, byteCount: Int) throws {
        try withDirectory { directory in
            var disk = PosixDisk(directory: directory, isBulk: isBulk)
            defer { disk.closeAll() }
            try disk.create("a", byteCount: byteCount)
            try disk.create("b", byteCount: 512)
            try disk.remove("a")
            #expect(try disk.list() == ["b"])
            try disk.write("a", offset: 0, bytes: [1, 2, 3])
            #expect(try disk.byteCount(of: "a") == 3)
            try disk.remove("missing")
        }
    }

    @Test("a large file that is removed in steps never appears truncated under its name")
    func removedUnderAnotherName() throws {
        try withDirectory { directory in
            var disk = PosixDisk(directory: directory, isBulk: true)
            defer { disk.closeAll() }
            try disk.create("snapshot", byteCount: 64 << 20)
            let watched = FileSizeMonitor(file: directory + "/snapshot", byteCount: 64 << 20)
            let thread = Thread { watched.watch() }
            thread.start()
            watched.waitUntilSeen()
            try disk.remove("snapshot")
            watched.end()
            #expect(watched.partSeen == nil)
        }
    }

    @Test(
        "an allocated file reads as zeros, also if one of its size existed",
        arguments: [0, 1 << 20])
    func allocate(formerSize: Int) throws {
        try withDirectory { directory in
            var disk = PosixDisk(directory: directory)
            defer { disk.closeAll() }
            if formerSize > 0 {
                try disk.write("log", offset: 0, bytes: [UInt8](repeating: 7, count: formerSize))
            }
            try disk.allocate("log", byteCount: 1 << 20)
            #expect(try disk.contents(of: "log") == [UInt8](repeating: 0, count: 1 << 20))
        }
    }

    @Test("a file that is deleted between two writes is not recreated", arguments: [false, true])
    func deleted(writesDirectly: Bool) throws {
        try withDirectory { directory in
            var disk = PosixDisk(directory: directory, writesDirectly: writesDirectly)
            let block = [UInt8](repeating: 7, count: 4_096)
            try disk.write("a.tmp", offset: 0, bytes: block)
            try FileManager.default.removeItem(atPath: directory + "/a.tmp")
            // As when a write is not aligned for direct I/O.
            disk.closeAll()
            #expect(throws: DiskError.self) { try disk.write("a.tmp", offset: 4_096, bytes: block) }
            #expect(try disk.list().isEmpty)
        }
    }

    @Test("creating a file fills it with zeros and replaces an existing file")
    func create() throws {
        try withDirectory { directory in
            var disk = PosixDisk(directory: directory)
            defer { disk.closeAll() }
            try disk.write("log", offset: 0, bytes: [UInt8](repeating: 7, count: 5 << 20))
            try disk.create("log", byteCount: (3 << 20) + 5)
            let bytes = try disk.read("log", offset: 0, byteCount: (3 << 20) + 5)
            #expect(try disk.byteCount(of: "log") == (3 << 20) + 5)
            #expect(bytes.allSatisfy { $0 == 0 })
        }
    }
}

/// Polls a file's size continuously.
///
/// `@unchecked Sendable`: the lock guards the mutable state, except `partSeen`, which only the
/// polling thread writes and others read after it has finished.
private final class FileSizeMonitor: @unchecked Sendable {
    private let file: String
    private let byteCount: Int
    private let lock = NSCondition()
    private var isSeen = false
    private var isEnded = false
    private var isDone = false
    /// An observed size that differs from the file's full size, if any.
    private(set) var partSeen: Int?

    init(file: String, byteCount: Int) {
        self.file = file
        self.byteCount = byteCount
    }

    func watch() {
        while true {
            var status = stat()
            let size = stat(file, &status) == 0 ? Int(status.st_size) : nil
            lock.lock()
            isSeen = true
            if let size, size != byteCount { partSeen = size }
            let isOver = isEnded
            isDone = isOver
            lock.broadcast()
            lock.unlock()
            if isOver { return }
        }
    }

    func waitUntilSeen() { wait { isSeen } }

    func end() {
        lock.withLock { isEnded = true }
        wait { isDone }
    }

    private func wait(until condition: () -> Bool) {
        lock.lock()
        while !condition() { lock.wait() }
        lock.unlock()
    }
}
