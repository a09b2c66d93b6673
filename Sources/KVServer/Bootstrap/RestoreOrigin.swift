import EtcdWire
import Glibc
import MartletDataDirectory
import MartletDurableLog
import MartletReplica
import MartletServiceProcess

/// What a restored member tells clients, so that they can tell a replacement of their cluster from
/// a copy that has run beside it.
struct RestoreOrigin {
    /// Microseconds since 1970. The restore writes its mark once, so restarts do not change this.
    private var restoredAt: UInt64?
    private let sourceClusterID: UInt64?
    private let supersededClusterID: UInt64?

    init(directory: String, plan: FencingPlan?) {
        var disk = PosixDisk(directory: directory)
        defer { disk.closeAll() }
        // A member that has yielded keeps the mark of its own restore, with an earlier cluster ID.
        sourceClusterID = (try? RestoreMark.read(from: &disk))?.sourceClusterID
        supersededClusterID = plan?.sourceClusterID
        var file = stat()
        guard stat("\(directory)/\(RestoreMark.file)", &file) == 0 else { return }
        restoredAt = WallClock.microseconds(file.st_mtim)
    }

    func add(to details: inout MemberDetails) {
        details.sourceClusterID = sourceClusterID
        details.supersededClusterID = supersededClusterID
        let now: UInt64 = WallClock.now
        // The age is unknown if the clock has been set back.
        if let restoredAt, restoredAt <= now { details.restoreAgeMicroseconds = now - restoredAt }
    }
}
