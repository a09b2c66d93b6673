#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// Replaces a file atomically: readers see the old content or all of the new one.
///
/// The new file has no name while it is written, so a crash leaves nothing behind. Without
/// `O_TMPFILE` it has a hidden name in the same directory. It is never more accessible than the
/// file that it replaces. Links are followed, and anything but a regular file is rejected: see
/// `FileDestination`.
package final class AtomicFile {
    /// `O_TMPFILE`, which Glibc hides from Swift.
    private static let unnamed: Int32 = 0o20_000_000 | O_DIRECTORY

    private let path: String
    private let stagingPath: String
    /// Negative once closed.
    package private(set) var descriptor: Int32 = -1
    private var ownsStagingPath: Bool = false

    /// Replaces a file in one call.
    package static func write(
        _ content: [UInt8], to path: String, isPrivate: Bool = false, isSynced: Bool
    ) throws(FileError) {
        let file = try AtomicFile(path, isPrivate: isPrivate)
        try file.write(content)
        try file.commit(isSynced: isSynced)
    }

    /// Begins the new content of `path`.
    ///
    /// - Parameters:
    ///   - path: the destination, which need not exist.
    ///   - isPrivate: restricts the file to its owner instead of copying the old owner and mode.
    ///   - newFileMode: the mode of any other file that replaces none, before the umask applies.
    ///   - stagingPath: a fixed temporary name, on the file system of the file that is replaced.
    /// - Throws: `FileError` if the file cannot be created.
    package init(
        _ path: String, isPrivate: Bool = false, newFileMode: mode_t = 0o644,
        stagingPath: String? = nil
    )
        throws(FileError)
    {
        let path: String = try FileDestination.regularFile(path)
        self.path = path
        self.stagingPath = stagingPath ?? Self.temporaryPath(beside: path)
        var old = stat()
        let replaces = stat(path.cPath, &old) == 0
        let mode: mode_t = replaces ? old.st_mode & 0o600 : isPrivate ? 0o600 : newFileMode
        // An unnamed file is linked through /proc.
        if stagingPath == nil, access("/proc/self/fd", X_OK) == 0 {
            descriptor = open(
                FileDestination.directory(of: path).cPath, O_WRONLY | Self.unnamed | O_CLOEXEC, mode
            )
        }
        if descriptor < 0 {
            // A leftover staging file is not reused, because another user may have it open.
            let name = self.stagingPath.cPath
            unlink(name)
            descriptor = retryingInterrupts {
                open(name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
            }
            guard descriptor >= 0 else { throw FileError(.write, path) }
            ownsStagingPath = true
        }
        if replaces, !isPrivate { copyPermissions(of: old) }
    }

    deinit { discard() }

    /// A unique hidden name in the same directory. Its length is independent of the file's name.
    package static func temporaryPath(beside path: String) -> String {
        FileDestination.directory(of: path)
            + ".martlet-\(String(UInt64.random(in: 0 ... .max), radix: 16)).part"
    }

    /// Appends to the new content.
    package func write(_ content: [UInt8]) throws(FileError) {
        try FileBytes.write(content, to: descriptor, name: path)
    }

    /// Closes the file under its staging path, where other programs can read or execute it.
    package func stage(isSynced: Bool) throws(FileError) {
        guard !isSynced || fsync(descriptor) == 0 else { throw FileError(.sync, path) }
        if !ownsStagingPath {
            // linkat cannot replace the destination directly.
            let source = "/proc/self/fd/\(descriptor)"
            guard linkat(AT_FDCWD, source, AT_FDCWD, stagingPath.cPath, AT_SYMLINK_FOLLOW) == 0
            else { throw FileError(.write, path) }
            ownsStagingPath = true
        }
        close(descriptor)
        descriptor = -1
    }

    /// Replaces the destination. `isSynced` syncs the content before, and the directory after.
    package func commit(isSynced: Bool) throws(FileError) {
        if descriptor >= 0 { try stage(isSynced: isSynced) }
        guard rename(stagingPath.cPath, path.cPath) == 0 else { throw FileError(.rename, path) }
        ownsStagingPath = false
        if isSynced { try syncDirectory() }
    }

    /// Removes the new file unless it was committed.
    package func discard() {
        if descriptor >= 0 { close(descriptor) }
        if ownsStagingPath { unlink(stagingPath.cPath) }
        descriptor = -1
        ownsStagingPath = false
    }

    private func copyPermissions(of old: stat) {
        let keepsGroup =
            fchown(descriptor, old.st_uid, old.st_gid) == 0
            || fchown(descriptor, .max, old.st_gid) == 0
        // With a different group, grant only what both the group and all others had.
        let common = (old.st_mode >> 3) & old.st_mode & 0o7
        _ = fchmod(
            descriptor, keepsGroup ? old.st_mode & 0o777 : old.st_mode & 0o700 | common * 0o11)
    }

    private func syncDirectory() throws(FileError) {
        let directory = open(FileDestination.directory(of: path).cPath, O_RDONLY | O_CLOEXEC)
        guard directory >= 0 else { return }  // The directory may be writable but not readable.
        defer { close(directory) }
        // EINVAL: this file system cannot sync directories.
        guard fsync(directory) == 0 || errno == EINVAL else {
            throw FileError(.syncDirectory, path)
        }
    }
}
