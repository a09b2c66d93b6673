import CMartletGuard
import Glibc
import MartletClientCommand
import MartletSettings

/// A directory that is accessed through its descriptor, so that replacing it with a link cannot
/// redirect a write or a removal.
final class OpenDirectory: Sendable {
    let descriptor: Int32
    /// For listing and for messages.
    let path: [UInt8]

    /// Nil, with `errno` set, if it cannot be opened.
    init?(_ path: [UInt8]) {
        descriptor = FileIO.withPath(path) { open($0, O_RDONLY | O_DIRECTORY | O_CLOEXEC) }
        self.path = path
        guard descriptor >= 0 else { return nil }
    }

    /// Opens a subdirectory, but not a link to one.
    init?(_ name: [UInt8], in parent: OpenDirectory) {
        descriptor = FileIO.withPath(name) {
            openat(parent.descriptor, $0, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        }
        path = FileTree.join(parent.path, name)
        guard descriptor >= 0 else { return nil }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    var names: [[UInt8]] { FileIO.names(inDirectory: path) ?? [] }

    /// The paths of all entries that are not directories, at any depth.
    var files: [[UInt8]] {
        names.flatMap { name in
            OpenDirectory(name, in: self)?.files.map { FileTree.join(name, $0) } ?? [name]
        }
    }

    /// Whether the path still leads to this directory.
    var isAtItsPath: Bool {
        var own = stat()
        var named = stat()
        return fstat(descriptor, &own) == 0 && FileIO.withPath(path) { stat($0, &named) } == 0
            && (own.st_dev, own.st_ino) == (named.st_dev, named.st_ino)
    }

    /// The entry's own file type, without following a link; nil if it does not exist.
    func kind(_ name: [UInt8]) -> mode_t? {
        var status = stat()
        let result = FileIO.withPath(name) { fstatat(descriptor, $0, &status, AT_SYMLINK_NOFOLLOW) }
        return result == 0 ? status.st_mode & S_IFMT : nil
    }

    /// The permissions of what a path leads to; nil unless that is of this kind.
    func mode(_ path: [UInt8], if kind: mode_t) -> mode_t? {
        var status = stat()
        let exists: Bool = FileIO.withPath(path) { fstatat(descriptor, $0, &status, 0) } == 0
        return exists && status.st_mode & S_IFMT == kind ? status.st_mode & 0o777 : nil
    }

    /// Nil if the entry is not a symbolic link.
    func linkTarget(_ name: [UInt8]) -> [UInt8]? {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(PATH_MAX)) { buffer in
            guard let start = buffer.baseAddress else { return nil }
            let count = FileIO.withPath(name) { readlinkat(descriptor, $0, start, buffer.count) }
            return count > 0 ? Array(UnsafeRawBufferPointer(start: start, count: count)) : nil
        }
    }

    /// Returns false if it cannot be created, which includes that the name exists.
    @discardableResult
    func makeDirectory(_ name: [UInt8], mode: mode_t? = nil) -> Bool {
        FileIO.withPath(name) { mkdirat(descriptor, $0, mode ?? FileIO.newDirectoryMode) } == 0
    }

    /// Creates a read-only file that does not exist yet.
    func createFile(_ name: [UInt8], _ content: [UInt8], mode: mode_t? = nil) throws(CommandFailure)
    {
        let file = FileIO.withPath(name) {
            openat(
                descriptor, $0, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                (mode ?? FileIO.newFileMode) & 0o444)
        }
        guard file >= 0 else { throw failure("cannot create", name) }
        defer { close(file) }
        try FileIO.writeAll(content, to: file, name: describe(name))
    }

    /// Makes one file or directory durable.
    func sync(_ name: [UInt8]) throws(CommandFailure) {
        let file: Int32 = FileIO.withPath(name) { openat(descriptor, $0, O_RDONLY | O_CLOEXEC) }
        guard file >= 0 else { throw failure("cannot open", name) }
        defer { close(file) }
        guard fsync(file) == 0 else { throw failure("cannot sync", name) }
    }

    /// Makes all writes to the directory's file system durable, at the cost of one flush.
    func syncFileSystem() throws(CommandFailure) {
        guard martlet_sync_file_system(descriptor) == 0 else {
            throw FileIO.failure("cannot sync", String(rawBytes: path))
        }
    }

    /// Gives a file of another directory the same name in this one.
    func hardLink(_ name: [UInt8], from other: OpenDirectory) -> Bool {
        FileIO.withPath(name) { linkat(other.descriptor, $0, descriptor, $0, 0) } == 0
    }

    func symbolicLink(_ name: [UInt8], to target: [UInt8]) -> Bool {
        FileIO.withPath(target) { target in
            FileIO.withPath(name) { symlinkat(target, descriptor, $0) }
        } == 0
    }

    func rename(_ name: [UInt8], to newName: [UInt8]) -> Bool {
        FileIO.withPath(name) { name in
            FileIO.withPath(newName) { renameat(descriptor, name, descriptor, $0) }
        } == 0
    }

    /// Removes a file or a link, or with `AT_REMOVEDIR` an empty directory.
    @discardableResult
    func remove(_ name: [UInt8], flags: Int32 = 0) -> Bool {
        FileIO.withPath(name) { unlinkat(descriptor, $0, flags) } == 0
    }

    /// Removes an entry with everything in it, as far as possible.
    func removeTree(_ name: [UInt8]) {
        guard !remove(name), let directory = OpenDirectory(name, in: self) else { return }
        for entry in directory.names { directory.removeTree(entry) }
        remove(name, flags: AT_REMOVEDIR)
    }

    func describe(_ name: [UInt8]) -> String { String(rawBytes: FileTree.join(path, name)) }

    /// The error for a call that has just failed.
    func failure(_ action: String, _ name: [UInt8]) -> CommandFailure {
        FileIO.failure(action, describe(name))
    }
}
