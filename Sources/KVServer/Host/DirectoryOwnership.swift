import Glibc
import MartletDataDirectory

/// Tells whether the path of the data directory still leads to this process's directory.
///
/// It does while the directory and its lock file are the ones that the process has started with. A
/// clean-up by age deletes the lock file too, but leaves the files that are being written. The process
/// then locks the directory again.
final class DirectoryOwnership {
    private let directory: String
    /// The directory and its lock file stay open, so that no other file can get their inodes.
    private let heldDirectory: Int32
    private var heldLock: Int32
    private var newLock: DirectoryLock?
    private var wasOwn: Bool = true
    private var wasUnlocked: Bool = false

    init(_ directory: String) {
        self.directory = directory
        heldDirectory = open(directory, O_RDONLY | O_CLOEXEC)
        heldLock = open(directory + "/lock", O_RDONLY | O_CLOEXEC)
    }

    /// Returns whether the directory is this process's. It blocks.
    ///
    /// - Parameter hasAnyFile: Returns whether any of the member's data is left.
    func review(hasAnyFile: () -> Bool) -> Bool {
        let hasLock: Bool? = Self.isFile(at: directory + "/lock", heldLock)
        wasOwn =
            Self.isFile(at: directory, heldDirectory) == true
            && (hasLock ?? (wasOwn && hasAnyFile()))
        let isUnlocked: Bool = wasOwn && hasLock == nil
        // By the second review, a deletion of the whole directory has ended.
        if isUnlocked, wasUnlocked { lockAgain() }
        wasUnlocked = isUnlocked
        return wasOwn
    }

    private func lockAgain() {
        do { newLock = try DirectoryLock(directory: directory) } catch { return }
        close(heldLock)
        heldLock = open(directory + "/lock", O_RDONLY | O_CLOEXEC)
    }

    /// Returns whether the path leads to the open file, or nil if it leads to none.
    private static func isFile(at path: String, _ descriptor: Int32) -> Bool? {
        var held: stat = stat()
        var named: stat = stat()
        guard fstat(descriptor, &held) == 0 else { return true }
        guard stat(path, &named) == 0 else {
            return errno == ENOENT || errno == ENOTDIR ? nil : true
        }
        return (held.st_dev, held.st_ino) == (named.st_dev, named.st_ino)
    }
}
