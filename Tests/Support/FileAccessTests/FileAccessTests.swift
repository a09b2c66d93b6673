import Foundation
import MartletFileAccess
import MartletProcessSupport
import MartletSettings
import Testing

@Suite("Bounded reads, atomic writes and the local cache") final class FileAccessTests: Sendable {
    private let directory = FileManager.default.temporaryDirectory.path + "/" + UUID().uuidString
    private var path: String { directory + "/file" }

    init() throws { try #require(mkdir(directory, 0o700) == 0) }
    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func names() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: directory)
    }

    @Test(
        "a read succeeds at the size limit and fails one byte above it",
        arguments: [1, 65_536, 200_000])
    func limit(size: Int) throws {
        let content = (0..<size).map { UInt8($0 % 251) }
        try AtomicFile.write(content, to: path, isSynced: false)
        #expect(try FileBytes.read(path, maxBytes: size) == content)
        let error = #expect(throws: FileError.self) {
            try FileBytes.read(self.path, maxBytes: size - 1)
        }
        #expect(error?.isTooLarge == true)
    }

    @Test("missing, unreadable and endless files report their cause")
    func errors() {
        for (path, code) in [(path, ENOENT), (directory, EISDIR), ("/dev/zero", EFBIG)] {
            let error = #expect(throws: FileError.self) { try FileBytes.read(path, maxBytes: 100) }
            #expect(error?.code == code && error?.path == path)
        }
    }

    @Test(
        "a staged file follows no leftover link, is no more open than the original, and can be discarded"
    )
    func staging() throws {
        try AtomicFile.write([1], to: path, isSynced: true)
        let staged = directory + "/staged"
        try #require(chmod(path, 0o400) == 0 && symlink(path, staged) == 0)
        let file = try AtomicFile(path, isPrivate: true, stagingPath: staged)
        var status = stat()
        lstat(staged, &status)
        #expect(status.st_mode == S_IFREG | 0o400)
        try file.write([2])
        try file.stage(isSynced: true)
        #expect(try FileBytes.read(staged, maxBytes: 1) == [2])
        file.discard()
        #expect(try FileBytes.read(path, maxBytes: 1) == [1])
        #expect(try names() == ["file"])
    }

    @Test("a failed commit leaves nothing behind")
    func failedCommit() throws {
        let file = try AtomicFile(path)
        try #require(mkdir(path, 0o700) == 0)
        let error = #expect(throws: FileError.self) { try file.commit(isSynced: false) }
        file.discard()
        #expect(error?.operation == .rename && error?.code == EISDIR)
        #expect(try names() == ["file"])
    }

    private func kind(_ path: String) -> mode_t {
        var status = stat()
        lstat(path, &status)
        return status.st_mode & S_IFMT
    }

    @Test("a chain of symlinks is preserved, and its target is created and then replaced")
    func links() throws {
        try #require(mkdir(directory + "/shared", 0o700) == 0)
        try #require(symlink("shared/next", path) == 0)
        try #require(symlink("target", directory + "/shared/next") == 0)
        for content: UInt8 in [1, 2] {
            try AtomicFile.write([content], to: path, isSynced: true)
            #expect(try FileBytes.read(directory + "/shared/target", maxBytes: 1) == [content])
        }
        #expect(kind(path) == S_IFLNK && kind(directory + "/shared/next") == S_IFLNK)
        try #require(symlink("loop", directory + "/loop") == 0)
        let error = #expect(throws: FileError.self) {
            try FileDestination(self.directory + "/loop")
        }
        #expect(error?.code == ELOOP)
    }

    @Test(
        "another user's link leads only to that user's files",
        .needs(.switchingUsers))
    func foreignLink() throws {
        let target = directory + "/target"
        try #require(symlink(target, path) == 0 && lchown(path, 65_534, 65_534) == 0)
        #expect(throws: FileError.self) {
            try AtomicFile.write([2], to: self.path, isSynced: false)
        }
        try AtomicFile.write([1], to: target, isSynced: false)
        #expect(throws: FileError.self) {
            try AtomicFile.write([2], to: self.path, isSynced: false)
        }
        #expect(try FileBytes.read(target, maxBytes: 1) == [1])
        try #require(chown(target, 65_534, 65_534) == 0)
        try AtomicFile.write([2], to: path, isSynced: false)
        #expect(try FileBytes.read(target, maxBytes: 1) == [2])
    }

    @Test(
        "another user's link to a directory is not followed, however it is reached",
        .needs(.switchingUsers))
    func foreignDirectoryLink() throws {
        let (target, link) = (directory + "/private", directory + "/foreign")
        try #require(mkdir(target, 0o700) == 0 && symlink("private", link) == 0)
        try #require(lchown(link, 65_534, 65_534) == 0)
        try #require(symlink("foreign", directory + "/own") == 0 && symlink("own/f", path) == 0)
        let names = [link + "/f", directory + "/own/f", path]
        for name in names {
            #expect(throws: FileError.self) { try AtomicFile.write([1], to: name, isSynced: false) }
        }
        #expect(access(target + "/f", F_OK) != 0)
        try #require(chown(target, 65_534, 65_534) == 0)
        for name in names { try AtomicFile.write([1], to: name, isSynced: false) }
    }

    @Test("a pipe is written to or rejected, and never replaced")
    func pipe() throws {
        try #require(mkfifo(path, 0o600) == 0)
        let cache = LocalCacheFile(path: path, isPrivate: true)
        #expect(cache.read() == nil)
        #expect(throws: FileError.self) { try cache.write([]) }
        #expect(throws: FileError.self) { try FileDestination.regularFile("-") }
        let reader = open(path, O_RDONLY | O_NONBLOCK)
        defer { close(reader) }
        let file = try OutputFile(path)
        try file.write([1, 2])
        try file.commit(isSynced: true)
        #expect(try FileBytes.readChunk(reader, name: path) == [1, 2])
        #expect(file.hasStreamed && kind(path) == S_IFIFO)
    }

    @Test("a file named through /dev/fd is appended to, not replaced")
    func descriptor() throws {
        try AtomicFile.write([1], to: path, isSynced: false)
        let descriptor = open(path, O_RDWR)
        defer { close(descriptor) }
        try OutputFile("/dev/fd/\(descriptor)").write([2])
        #expect(try FileBytes.readChunk(descriptor, name: path) == [1, 2])
    }

    @Test("writers in one process do not share a temporary name")
    func overlappingWriters() throws {
        let files = [try AtomicFile(path), try AtomicFile(path)]
        for (index, file) in files.enumerated() {
            try file.write([UInt8(index)])
            try file.stage(isSynced: false)
        }
        for (index, file) in files.enumerated() {
            try file.commit(isSynced: false)
            #expect(try FileBytes.read(path, maxBytes: 1) == [UInt8(index)])
        }
    }

    @Test("names need not be UTF-8")
    func rawNames() throws {
        let name = Array(path.utf8) + [0xff]
        try AtomicFile.write([1], to: String(rawBytes: name), isSynced: true)
        #expect(try FileBytes.read(String(rawBytes: name), maxBytes: 1) == [1])
        let terminated: [CChar] = name.map { CChar(truncatingIfNeeded: $0) } + [0]
        let result = unlink(terminated)
        #expect(result == 0)
    }

    @Test("the cache keeps the released format, and skips malformed lines")
    func cacheFormat() throws {
        let released = #"""
            "/app/a \"b" "x\ny"
            "/app/binary" AP8=
            "/services/web/1" {"host":"h","port":2}

            """#
        try Data((released + "garbage\n\"cut\"").utf8).write(to: URL(filePath: path))
        let cache = LocalCacheFile(path: path, isPrivate: true)
        let records = try #require(cache.read())
        #expect(records.map(\.key) == ["/app/a \"b", "/app/binary", "/services/web/1"])
        try cache.write(records)
        #expect(try FileBytes.read(path, maxBytes: 1_000) == Array(released.utf8))
    }
}
