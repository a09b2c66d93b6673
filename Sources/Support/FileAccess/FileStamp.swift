#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// A file's identity, size and change time, for detecting that it was replaced or modified.
package struct FileStamp: Equatable, Sendable {
    private var device: UInt64 = 0
    private var number: UInt64 = 0
    private var byteCount: Int64 = 0
    private var changedSeconds = 0
    private var changedNanoseconds = 0

    private init() {}

    /// The stamp of a missing file.
    package static let missing = FileStamp()

    /// Reads a file's stamp, which is all zeros if it is missing. Symbolic links are followed,
    /// because Kubernetes updates files by swapping links.
    package init(_ path: String) {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return }
        // The type is signed on macOS.
        device = UInt64(truncatingIfNeeded: status.st_dev)
        number = UInt64(status.st_ino)
        byteCount = Int64(status.st_size)
        #if canImport(Darwin)
            let changed: timespec = status.st_ctimespec
        #else
            let changed: timespec = status.st_ctim
        #endif
        changedSeconds = changed.tv_sec
        changedNanoseconds = changed.tv_nsec
    }
}
