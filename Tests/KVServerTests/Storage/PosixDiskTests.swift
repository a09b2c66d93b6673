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
    func deleted(bypassesCache: Bool) throws {
        try withDirectory { directory in
            var disk = PosixDisk(directory: directory, bypassesCache: bypassesCache)
            let block = [UInt8](repeating: 7, count: 4_096)
            try disk.write("a.tmp", offset: 0, bytes: block)
            try FileManager.default.removeItem(atPath: directory + "/a.tmp")
            // As when the descriptor has left the cache.
            disk.closeAll()
            #expect(throws: DiskError.self) { try disk.write("a.tmp", offset: 4_096, bytes: block) }
            #expect(try disk.list().isEmpty)
        }
    }

    @Test("asynchronous writes use a descriptor that makes them durable")
    func durableDescriptor() throws {
        try withDirectory { directory in
            var disk = PosixDisk(directory: directory, bypassesCache: true)
            defer { disk.closeAll() }
            // No device takes this directly.
            try disk.write("log", offset: 0, bytes: [1, 2, 3])
            #expect(
                try Data(contentsOf: URL(fileURLWithPath: directory + "/log")) == Data([1, 2, 3]))
            // A file system without direct I/O has no asynchronous writes.
            guard let descriptor = disk.openForDurableWrites("log") else { return }
            defer { close(descriptor) }
            #expect(fcntl(descriptor, F_GETFL) & O_DSYNC == O_DSYNC)
        }
    }

    @Test("the sector size is the device's, its disk's, or 4 KiB")
    func sectorSize() throws {
        try withDirectory { directory in
            let files = FileManager.default
            let device = try #require(
                try files.attributesOfItem(atPath: directory)[.systemNumber] as? NSNumber
            ).uint64Value
            let name = "\(device >> 8 & 0xFFF):\(device & 0xFF | device >> 12 & 0xFFF00)"
            var size: Int { PhysicalSector.byteCount(of: directory, devices: directory) }
            #expect(size == 4_096)
            try files.createDirectory(
                atPath: directory + "/disk/part/queue", withIntermediateDirectories: true)
            try files.createDirectory(
                atPath: directory + "/disk/queue", withIntermediateDirectories: true)
            try files.createSymbolicLink(
                atPath: "\(directory)/\(name)", withDestinationPath: "disk/part")
            for (queue, reported, expected) in [
                ("disk", 512, 512), ("disk/part", 16_384, 16_384), ("disk/part", 0, 4_096),
            ] {
                try Data("\(reported)\n".utf8).write(
                    to: URL(fileURLWithPath: "\(directory)/\(queue)/queue/physical_block_size"))
                #expect(size == expected)
            }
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
