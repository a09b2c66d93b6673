import MartletDataDirectory

/// A worker thread for disk operations, which it runs without interpreting them.
typealias DiskThread = WorkThread<PosixDisk>

extension WorkThread where State == PosixDisk {
    /// Creates a thread for the files of a directory.
    ///
    /// - Parameters:
    ///   - isBulk: Whether the thread writes enough to slow down other work. It then runs at low
    ///     priority and pauses after each sync.
    ///   - bypassesCache: See `PosixDisk`.
    convenience init(directory: String, isBulk: Bool = false, bypassesCache: Bool = false) {
        self.init(
            niceness: isBulk ? Node.bulkNiceness : 0,
            makeState: {
                PosixDisk(
                    directory: directory, isBulk: isBulk, bypassesCache: bypassesCache)
            },
            finish: { $0.closeAll() })
    }
}
