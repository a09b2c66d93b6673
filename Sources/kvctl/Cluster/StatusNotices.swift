import KVClient
import MartletReplica

/// The fence and restore notices in a status's `errors` field.
extension Etcd.StatusResponse {
    /// Set if a restored cluster has fenced this member.
    var fenceNotice: String? { errors.first { $0.contains(Fence.noticePrefix) } }

    /// Restore conflicts and restores that wait for a majority, each with its cause and remedy.
    var restoreNotices: [String] { errors.filter { $0.hasPrefix(RestoreGate.noticePrefix) } }
}

extension KVClientError {
    var isFromFencedMember: Bool { detail.contains(Fence.noticePrefix) }
}
