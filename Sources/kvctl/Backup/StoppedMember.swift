import ClientCommand
import DataDirectory
import DurableLog
import Glibc
import KVCore
import Replica

/// The data directory of a member that doesn't run, from which a cluster is to go on whose majority is
/// lost. Nothing in it is changed.
enum StoppedMember {
    /// Nil unless the path is a directory.
    static func status(_ path: String) -> stat? {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR ? status : nil
    }

    /// All that the directory holds, known as committed or not. Sets `clusterID` to its cluster's.
    static func wholeState(in directory: String, clusterID: inout UInt64) throws(CommandFailure)
        -> Store
    {
        // Keeps the member from being started meanwhile.
        let lock: DirectoryLock
        do throws(DirectoryLockError) {
            lock = try DirectoryLock(reading: directory)
        } catch {
            throw CommandFailure("\(error.cause); \(error.remedy)")
        }
        var disk = UntouchedDisk(directory: directory)
        defer { disk.closeAll() }
        let recovered: RecoveredReplica
        let identity = try identity(in: directory, &disk)
        clusterID = identity.clusterID
        do throws(LogError) {
            // What the members refused for want of space they applied to a store of another quota. Rather
            // a refused write too many than an acknowledged one too few.
            recovered = try RecoveredReplica.open(
                &disk, identity: identity, limits: StoreLimits(quotaBytes: .max / 2))
        } catch {
            throw failure(error, directory)
        }
        let store = try wholeState(recovered, directory)
        withExtendedLifetime(lock) {}
        return store
    }

    private static func identity(
        in directory: String, _ disk: inout UntouchedDisk
    ) throws(CommandFailure) -> DirectoryIdentity {
        let identity: DirectoryIdentity?
        do throws(LogError) {
            identity = try DirectoryIdentity.load(from: &disk)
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
                    "\(directory) holds nothing: its member stopped before it had caught up")
            case .unreadable(let index, let reason):
                throw CommandFailure(
                    """
                    \(directory): entry \(index) of the log can't be read (\(reason)); use the kvctl of \
                    the version that wrote it
                    """)
            }
        }
    }

    private static func foreign(_ directory: String) -> CommandFailure {
        let database = "\(directory)/member/snap/db"
        guard access(database, F_OK) == 0 else {
            return CommandFailure(
                "\(directory) is no data directory of a member: it has no file \"identity\"")
        }
        return CommandFailure(
            """
            \(directory) belongs to etcd; restore what `etcdctl snapshot save` made of the running \
            member, or, if it can't run any more, \(database) with --skip-hash-check
            """)
    }

    /// The errors of a log tell how to go on as a member; here it goes on without it.
    private static func failure(_ error: LogError, _ directory: String) -> CommandFailure {
        let remedy = "take another member's directory, or the newest backup"
        return switch error {
        case .disk(let error): CommandFailure("\(error); check the disk, or \(remedy)")
        case .corrupt(let file, let offset, let reason):
            CommandFailure(
                "\(directory): \(file) is damaged at byte \(offset): \(reason); \(remedy)")
        case .missing(let file, let reason):
            CommandFailure("\(directory): \(file) is missing: \(reason); \(remedy)")
        case .foreign(let file, let reason):
            CommandFailure("\(directory): \(file): \(reason); \(remedy)")
        case .unsupportedVersion(let file, let found, let supported):
            CommandFailure(
                """
                \(directory): \(file) has format version \(found), this program reads \(supported); use \
                the kvctl of the version that wrote it
                """)
        }
    }
}
