import EtcdWire
import KVCore
import MartletDurableLog
import MartletRaftCore

/// Fails writes that this member has not applied. Each error indicates whether the outcome is
/// known.
extension WritePath {
    func failFull(_ request: RequestID, _ node: inout NodeState) {
        node.fail(request, .noSpace, detail: node.diskFullDetail)
    }

    /// Fails a request that has waited for its turn until its deadline.
    func failQueued(_ request: RequestID, _ node: inout NodeState) {
        guard node.core.leader != nil else {
            return node.fail(
                request, .noLeader, detail: "no leader was found in time; nothing was written")
        }
        node.fail(
            request, .tooManyRequests,
            detail: """
                the request waited for its turn until its deadline, and was not executed; send \
                fewer at a time and read responses promptly; `kvctl top` shows the load
                """)
    }

    mutating func failExpired(_ node: inout NodeState) {
        while let write = pending.removeExpired(now: node.now) {
            if write.sentTerm == nil {
                failUnsent(write, &node)
            } else if node.core.leader == nil || node.core.term != write.sentTerm {
                failUnknown(write, &node)
            } else {
                node.fail(
                    write.request, .timeout,
                    detail: "the write was not committed in time; its outcome is unknown")
            }
        }
    }

    mutating func failAll(corruption detail: String, _ node: inout NodeState) {
        while let write = pending.removeExpired(now: .max) {
            if write.sentTerm == nil {
                node.fail(write.request, .corrupt, detail: detail)
            } else {
                node.fail(
                    write.request, .timeoutDueToLeaderFailure,
                    detail: "the write's outcome is unknown: " + detail)
            }
        }
    }

    /// Fails a write that no leader has accepted by its deadline. These errors guarantee that
    /// nothing was written.
    func failUnsent(_ write: PendingWrite, _ node: inout NodeState) {
        if write.wasRejected, node.canForward || node.core.isLeader {
            node.fail(
                write.request, .tooManyRequests,
                detail: """
                    the leader rejected every attempt: its disk is full, it has too many \
                    unapplied writes, or compaction cannot keep up; nothing was written
                    """)
        } else {
            node.fail(
                write.request, .noLeader,
                detail: "no leader was found in time; nothing was written")
        }
    }

    func failUnknown(_ write: PendingWrite, _ node: inout NodeState) {
        node.fail(
            write.request, .timeoutDueToLeaderFailure,
            detail:
                """
                the leader was lost before it confirmed the write; read the key to check the \
                outcome
                """
        )
    }
}

extension NodeState {
    /// The share of a default quota that one lease needs. It takes about 600 bytes of memory, but the
    /// quota counts only 64, and apply could change that only under a new cluster version.
    private static var quotaBytesPerLease: UInt64 { 256 }

    /// Rejects a grant before the leases exhaust the memory that the default quota is meant to fit.
    func checkLeaseCount() throws(RequestFailure) {
        let limit: UInt64 = store.versionRecord.quotaBytes / Self.quotaBytesPerLease
        guard settings.fitsQuotaToMemory, store.leaseCount >= limit else { return }
        throw RequestFailure(
            .noSpace,
            detail: """
                the default space quota allows \(limit) leases; find the program that leaks them with \
                `kvctl top`, or raise the memory limit or --quota-backend-bytes on all voters
                """)
    }

    /// Why apply has rejected a write for lack of space, and the remedy.
    var noSpaceDetail: String {
        guard store.isFull else { return "the NOSPACE alarm is raised; run `kvctl doctor`" }
        return """
            the write does not fit the space quota of \(store.versionRecord.quotaBytes) bytes; \
            delete keys (see `kvctl space`), or raise the quota on all voters: it is \
            --quota-backend-bytes or, without that flag, what fits the memory limit, up to 2 GiB
            """
    }
}
