import KVClient
import Replica

/// What a member reports among the errors of its status.
extension Etcd.StatusResponse {
    /// Set if a restored cluster has fenced this member.
    var fenceNotice: String? { errors.first { $0.contains(Fence.noticePrefix) } }

    /// Restore conflicts, and restores that wait. Each has its cause and remedy.
    var restoreNotices: [String] { errors.filter { $0.hasPrefix(RestoreGate.noticePrefix) } }
}
