import Glibc

/// A failure to lock a data directory.
package struct DirectoryLockError: Error, Sendable {
    /// The reason for the failure.
    package let cause: String
    /// The instruction for the operator to fix it.
    package let remedy: String
}

/// An exclusive lock on a data directory, held for the lifetime of this value.
package struct DirectoryLock: ~Copyable {
    private static let file = "/lock"
    /// The lock file's descriptor, or nil if the directory has no lock file.
    private let descriptor: Int32?

    /// Creates the directory and its parents if necessary, and locks it.
    package init(directory: String) throws(DirectoryLockError) {
        if !Self.create(directory) {
            throw DirectoryLockError(
                cause: "cannot create the data directory \(directory): \(Self.systemReason)",
                remedy: "check --data-dir and its parent's permissions")
        }
        let path = directory + Self.file
        let descriptor = uninterrupted { open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600) }
        guard descriptor >= 0 else {
            throw DirectoryLockError(
                cause: "cannot open \(path): \(Self.systemReason)",
                remedy: "check that --data-dir is writable and its disk has free space")
        }
        guard uninterrupted({ flock(descriptor, LOCK_EX | LOCK_NB) }) == 0 else {
            close(descriptor)
            throw DirectoryLockError(
                cause: "another process uses the data directory \(directory)",
                remedy: "stop it first, or give this member a --data-dir of its own")
        }
        self.descriptor = descriptor
    }

    /// Creates a directory and its missing parents durably. Returns false and sets `errno` if that
    /// fails.
    private static func create(_ directory: String) -> Bool {
        if mkdir(directory, 0o700) == 0 || errno == EEXIST { return true }
        let parts: [Substring] = directory.split(separator: "/")
        guard errno == ENOENT, parts.count > 1 else { return false }
        let parent = String(directory[..<parts[parts.count - 2].endIndex])
        guard create(parent) else { return false }
        // The caller syncs the last directory's entry, but not those above it.
        let above: Int32 = uninterrupted { open(parent + "/..", O_RDONLY | O_CLOEXEC) }
        if above >= 0 {
            fsync(above)
            close(above)
        }
        return mkdir(directory, 0o700) == 0 || errno == EEXIST
    }

    /// Locks a directory for reading, without modifying it. A copied directory may lack the lock
    /// file, in which case no member is using it.
    package init(reading directory: String) throws(DirectoryLockError) {
        let path = directory + Self.file
        let descriptor = uninterrupted { open(path, O_RDONLY | O_CLOEXEC) }
        guard descriptor >= 0 else {
            guard errno == ENOENT else {
                throw DirectoryLockError(
                    cause: "cannot open \(path): \(Self.systemReason)",
                    remedy: "run this command as the owner of the data directory")
            }
            self.descriptor = nil
            return
        }
        guard uninterrupted({ flock(descriptor, LOCK_EX | LOCK_NB) }) == 0 else {
            let holder = Self.holder(of: descriptor).map { "process \($0)" } ?? "a process"
            close(descriptor)
            throw DirectoryLockError(
                cause: "\(holder) uses the data directory \(directory)", remedy: "stop it first")
        }
        self.descriptor = descriptor
    }

    deinit {
        if let descriptor { close(descriptor) }
    }

    private static var systemReason: String { String(cString: strerror(errno)) }

    /// Returns the ID of the process that has locked a file, if `/proc/locks` lists it.
    private static func holder(of descriptor: Int32) -> Int32? {
        var status = stat()
        guard fstat(descriptor, &status) == 0, let locks = fopen("/proc/locks", "re") else {
            return nil
        }
        defer { fclose(locks) }
        var line = [CChar](repeating: 0, count: 256)
        while fgets(&line, Int32(line.count), locks) != nil {
            // "3: FLOCK  ADVISORY  WRITE 4711 fd:01:1234 0 EOF"
            let text = String(
                decoding: line.prefix { $0 != 0 }.map(UInt8.init(truncatingIfNeeded:)),
                as: UTF8.self)
            let fields = text.split(separator: " ")
            if fields.count > 5, fields[1] == "FLOCK", fields[5].hasSuffix(":\(status.st_ino)") {
                return Int32(fields[4])
            }
        }
        return nil
    }
}
