/// The reason that a file cannot be read as an etcd backup.
public enum EtcdBackupError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The file is not a bbolt database of etcd.
    case notAnEtcdDatabase
    /// The bbolt format version is not 2.
    case unsupportedVersion(UInt32)
    /// The file is shorter than its meta page declares.
    case truncated(byteCount: Int, expected: Int)
    /// The data at this offset violates the format.
    case damaged(offset: Int, reason: String)
    /// The data at this offset exceeds an import limit.
    case tooLarge(offset: Int, reason: String)
    /// Reading the file failed with a system error.
    case unreadable(String)

    /// The error text, worded to follow the file name.
    public var description: String {
        switch self {
        case .notAnEtcdDatabase: "is not an etcd database"
        case .unsupportedVersion(let version):
            "has bbolt format version \(version), but only version 2 is supported"
        case .truncated(let byteCount, let expected):
            "is truncated: it has \(byteCount) of \(expected) bytes"
        case .damaged(let offset, let reason): "is damaged at byte \(offset): \(reason)"
        case .tooLarge(let offset, let reason):
            "is too large to import: at byte \(offset), \(reason)"
        case .unreadable(let reason): "cannot be read: \(reason)"
        }
    }
}
