import Logging
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Tells the operator of changes in the replica's state.
final class ReplicaLogger {
    private let logger: Logger
    private let member: MemberID
    private var knownLeader: MemberID?
    /// The number of leader changes that this member has seen.
    private(set) var leaderChangeCount: UInt64 = 0
    /// Whether the last snapshot failed for lack of disk space. Its retries are not logged
    /// individually.
    private var isSnapshotOutOfSpace: Bool = false

    init(_ logger: Logger, member: MemberID) {
        self.logger = logger
        self.member = member
    }

    func suspended(untilConnectedTo peer: MemberID) {
        logger.error(
            """
            a caller reports that this data directory is an older copy, so this member does not vote \
            until it has connected to that peer. If the caller runs on a copied disk, stop it and \
            restart this member. Otherwise restore the newest directory, or replace this member
            """, metadata: ["peer": "\(String(peer, radix: 16))"])
    }

    func corruptionAlarmChanged(_ reason: String?) {
        if let reason {
            logger.critical("this member has stopped serving requests: \(reason)")
        } else {
            logger.notice("this member's data is consistent again; serving requests")
        }
    }

    func transferring(to target: MemberID) {
        logger.info(
            "transferring leadership to a member with a higher priority",
            metadata: ["to": "\(String(target, radix: 16))"])
    }

    func diskStalled(_ isStalled: Bool) {
        guard isStalled else { return logger.notice("the disk is no longer stalled") }
        logger.error(
            """
            the disk is stalled: a log write has taken longer than the election timeout; \
            this member is not ready and transfers leadership if it can; check the disk
            """)
    }

    func behindChanged(_ reason: String?) {
        logger.log(
            level: reason == nil ? .notice : .warning,
            "\(reason ?? "this member no longer sends its clients elsewhere")")
    }

    func snapshotStarted(_ job: SnapshotJob) {
        let level: Logger.Level = isSnapshotOutOfSpace ? .debug : .info
        logger.log(
            level: level, "writing a snapshot", metadata: ["index": "\(job.base.index)"])
    }

    func snapshotEnded(_ outcome: SnapshotOutcome) {
        switch outcome {
        case .written(let index, let byteCount):
            isSnapshotOutOfSpace = false
            logger.info(
                "snapshot written", metadata: ["index": "\(index)", "bytes": "\(byteCount)"])
        case .failed(_, .disk(let error)) where error.kind != .missing && error.kind != .tooShort:
            // Any other error stops the member, which logs it then.
            guard error.kind == .noSpace, !isSnapshotOutOfSpace else { return }
            isSnapshotOutOfSpace = true
            logger.warning(
                """
                not enough disk space for a snapshot; the log grows until a retry succeeds; \
                free disk space
                """, metadata: ["cause": "\(error)"])
        case .failed(_, let error):
            logger.warning(
                """
                a snapshot was deleted or damaged while it was being written, and will be retried; \
                exclude the data directory from clean-up jobs, and check the disk
                """, metadata: ["cause": "\(error.cause)"])
        }
    }

    func repairing(_ error: LogError) {
        logger.error(
            """
            a file of the data directory is damaged or missing, so this member writes its state \
            again; do not stop it until it has repaired the directory. Exclude the data directory from \
            clean-up jobs, and check the disk
            """, metadata: ["cause": "\(error.cause)"])
    }

    func repaired() { logger.notice("repaired the data directory") }

    func compacting(_ compaction: Compaction) {
        let metadata: Logger.Metadata = [
            "revision": "\(compaction.revision)", "used": "\(compaction.logicalBytes)",
            "quota": "\(compaction.quotaBytes)",
        ]
        switch compaction.reason {
        case .retention:
            logger.info("compacting revisions older than the retention", metadata: metadata)
        case .memory:
            logger.notice(
                """
                low on memory: compacting the older half of the revision history; raise this \
                member's memory limit to retain more
                """, metadata: metadata)
        case .space:
            logger.notice(
                """
                close to the space quota: compacting the older half of the revision history; set \
                --auto-compaction-retention to retain less, or raise the quota (--quota-backend-bytes, \
                or the memory limit) on all members
                """, metadata: metadata)
        }
    }

    func diskSpaceChanged(_ shortage: DiskError?) {
        if let shortage {
            logger.error(
                """
                the disk is full: this member rejects writes and offers leadership to other \
                members; free disk space, and it resumes automatically
                """,
                metadata: [
                    "member": "\(String(member, radix: 16))", "cause": "\(shortage)",
                ])
        } else {
            logger.notice(
                "disk space is available again; this member accepts writes",
                metadata: ["member": "\(String(member, radix: 16))"])
        }
    }

    func leaderChanged(_ leader: MemberID?, term: Term) {
        defer { knownLeader = leader }
        if let leader {
            if leader != knownLeader { leaderChangeCount += 1 }
            let role = leader == member ? "leading" : "following"
            logger.info(
                "\(role)",
                metadata: ["leader": "\(String(leader, radix: 16))", "term": "\(term)"])
        } else if knownLeader != nil {
            logger.warning("no leader known", metadata: ["term": "\(term)"])
        } else {
            logger.debug("still no leader known", metadata: ["term": "\(term)"])
        }
    }
}
