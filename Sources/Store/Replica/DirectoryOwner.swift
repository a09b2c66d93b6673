import MartletDurableLog

/// The member that a data directory belongs to. A start, `kvserver check` and a restore all read
/// this and then `RecoveredReplica.open`, so they refuse the same directories.
package struct DirectoryOwner {
    /// Nil if the directory is empty, or if its member has yielded and is moving its files aside.
    package let identity: DirectoryIdentity?
    package let restore: RestoreRecord?

    /// Reads and verifies the small files of a directory. It changes nothing.
    package init(of disk: inout some Disk) throws(LogError) {
        identity = try DirectoryIdentity.load(from: &disk)
        restore = try RestoreRecord.load(from: &disk, identity: identity)
        if identity == nil, restore?.phase != .yielded { try LogRecovery.checkUnused(&disk) }
        _ = try Fence.read(from: &disk)
        _ = try FencingPlan.read(from: &disk)
        _ = try RestoreMark.read(from: &disk)
        _ = try LoneRestore.read(from: &disk)
    }
}
