/// An error that prevents opening or continuing a log. Each message names the file and the remedy.
public enum LogError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A file system call failed.
    case disk(DiskError)
    /// Synced data is damaged.
    case corrupt(file: String, offset: Int, reason: String)
    /// A small file beside the log is damaged. It holds none of the store's data.
    case corruptRecord(file: String)
    /// A required file does not exist.
    case missing(file: String, reason: String)
    /// The directory belongs to another member or cluster.
    case foreign(file: String, reason: String)
    /// The file has another format version.
    case unsupportedVersion(file: String, found: UInt32, supported: UInt32)

    /// The file, the cause and the remedy.
    public var description: String { "\(cause); \(remedy)" }

    /// Whether a read with this error shows that a file is damaged or gone.
    public var isLossOfData: Bool {
        if case .disk(let error) = self { error.isLossOfData } else { true }
    }

    /// The file and what is wrong with it.
    public var cause: String {
        switch self {
        case .disk(let error): "\(error)"
        case .corrupt(let file, let offset, let reason):
            "\(file) is damaged at byte \(offset): \(reason)"
        case .corruptRecord(let file): "\(file) is damaged: its checksum does not match"
        case .missing(let file, let reason): "\(file) is missing: \(reason)"
        case .foreign(let file, let reason): "\(file): \(reason)"
        case .unsupportedVersion(let file, let found, let supported):
            "\(file) has format version \(found), but this release reads \(supported)"
        }
    }

    /// What to do for a member that has stopped with this error.
    private var remedy: String {
        switch self {
        case .disk(let error) where error.kind == .noSpace:
            "free space on the disk, then start the member again"
        case .disk: "check the disk, then start the member again"
        case .corrupt:
            """
            nothing was changed. Remove this member from the cluster and add it again with an \
            empty data directory. If it is the only member, restore a backup
            """
        case .corruptRecord(let file):
            """
            nothing was changed. Remove this member from the cluster and add it again with an \
            empty data directory. If it is the only member, delete the file "\(file)", and pass \
            this directory to `kvctl snapshot restore`, which keeps all data
            """
        case .missing:
            """
            nothing was changed. Put the file back, or remove this member from the cluster and add \
            it again with an empty data directory. If it is the only member, restore a backup
            """
        case .foreign: "check --data-dir, --name and --initial-cluster"
        case .unsupportedVersion:
            """
            start the release that wrote it. To copy its keys without leases and history, use \
            etcdctl make-mirror
            """
        }
    }
}
