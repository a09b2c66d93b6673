import Glibc
import KVCore
import MartletClientCommand
import MartletDataDirectory
import MartletDurableLog
import MartletReplica

/// Reads the data directory of a stopped member, for a restore or an export. It never
/// modifies the directory.
enum StoppedMember {
    /// Nil unless the path is a directory.
    static func status(_ path: String) -> stat? {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR ? status : nil
    }

    /// Applies the whole log, including entries not known to be committed, and sets `clusterID`.
    static func wholeState(in directory: String, clusterID: inout UInt64) throws(CommandFailure)
        -> Store
    {
        // The lock prevents the member from starting during the read.
        let lock: DirectoryLock
        do throws(DirectoryLockError) {
            lock = try DirectoryLock(reading: directory)
        } catch {
            throw CommandFailure("\(error.cause); \(error.remedy)")
        }
        var disk = ReadOnlyDisk(directory: directory)
        defer { disk.closeAll() }
        let recovered: RecoveredReplica
        let identity = try identity(in: directory, &disk)
        clusterID = identity.clusterID
        do throws(LogError) {
            // The original quota is unknown, so replay without one. Applying a write that was
            // rejected for space is better than losing one that was acknowledged.
            recovered = try RecoveredReplica.open(
                &disk, identity: identity, limits: StoreLimits(quotaBytes: .max / 2))
        } catch {
            throw failure(error, directory)
        }
        let store = try wholeState(recovered, directory)
        withExtendedLifetime(lock) {}
        return store
    }

    /// Describes the end of the log, by which an operator chooses among surviving members.
    static func logEnd(of store: borrowing Store, in directory: String, action: String) -> String {
        """
        the log in \(directory) ends with entry \(store.appliedIndex) of term \
        \(store.appliedTerm); among several surviving members, \(action) the one with the highest \
        term, then the highest entry
        """
    }

    private static func identity(
        in directory: String, _ disk: inout ReadOnlyDisk
    ) throws(CommandFailure) -> DirectoryIdentity {
        let identity: DirectoryIdentity?
        do throws(LogError) {
            identity = try DirectoryOwner(of: &disk).identity
        } catch {
            throw failure(error, directory)
        }
        guard let identity else { throw foreign(directory) }
        return identity
    }

    private static func wholeState(
        _ recovered: RecoveredReplica, _ directory: String
    ) throws(CommandFailure) -> Store {
        do throws(WholeStateError) {
            return try recovered.wholeState()
        } catch {
            switch error {
            case .none:
                throw CommandFailure(
                    "\(directory) contains no data: its member stopped before it had caught up; use another member's directory"
                )
            case .unreadable(let index, let reason):
                throw CommandFailure(
                    """
                    \(directory): cannot decode log entry \(index) (\(reason)); use the kvctl of the \
                    release that wrote it
                    """)
            }
        }
    }

    private static func foreign(_ directory: String) -> CommandFailure {
        let database = "\(directory)/member/snap/db"
        guard access(database, F_OK) == 0 else {
            return CommandFailure(
                "\(directory) is not a member's data directory: it has no \"identity\" file")
        }
        return CommandFailure(
            """
            \(directory) belongs to etcd; restore a snapshot from `etcdctl snapshot save` or, if \
            that member cannot start, \(database) with --skip-hash-check
            """)
    }

    /// Replaces the log error's remedy, which is meant for restarting a member, with one for a
    /// restore.
    private static func failure(_ error: LogError, _ directory: String) -> CommandFailure {
        let remedy = "use another member's directory, or the newest backup"
        return switch error {
        case .disk(let error): CommandFailure("\(error); check the disk, or \(remedy)")
        case .corrupt(let file, let offset, let reason):
            CommandFailure(
                "\(directory): \(file) is corrupt at byte \(offset): \(reason); \(remedy)")
        case .corruptRecord(let file):
            CommandFailure(
                """
                \(directory): \(error.cause); it holds none of the data, so delete the file \
                "\(file)" and run this again
                """)
        case .missing(let file, let reason):
            CommandFailure(
                "\(directory): \(file) is missing: \(reason); put it back, or \(remedy)")
        case .foreign(let file, let reason):
            CommandFailure("\(directory): \(file): \(reason); \(remedy)")
        case .unsupportedVersion(let file, let found, let supported):
            CommandFailure(
                """
                \(directory): \(file) has format version \(found), but this kvctl reads \(supported); use \
                the kvctl of the release that wrote it
                """)
        }
    }
}
