import Logging
import MartletDataDirectory
import MartletDurableLog
import MartletServiceProcess

/// When a client last confirmed that it has stored a snapshot of this member; see
/// `BackupConfirmation`. It survives a restart.
final class LastBackup {
    enum File: DirectoryNumberFile {
        static let name: String = "last-backup"
        static let magic: String = "MARTBAK\n"
    }

    private let thread: DiskThread
    private let logger: Logger
    private var saved: DirectoryNumber<File>

    /// In seconds since 1970; 0 before the first.
    var seconds: UInt64 { saved.value }

    init(of identity: DirectoryIdentity, directory: String, thread: DiskThread, logger: Logger) {
        saved = DirectoryNumber(of: identity, in: directory)
        self.thread = thread
        self.logger = logger
    }

    func confirm() { saved.set(WallClock.now / 1_000_000, savingOn: thread, logger: logger) }
}
