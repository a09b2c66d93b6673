import MartletHTTP2
import MartletRaftCore
import MartletReplica
import NIOCore

/// Decides when streams that require a leader (`hasleader` metadata) fail.
///
/// An ordinary election must not fail them, because a client that reopens its stream immediately
/// would fail again and give up permanently. New streams are therefore rejected after one election
/// timeout without a leader, and open streams end after three. A member that is behind knows that
/// there is a leader, and refuses with an error that clients retry elsewhere.
final class RequireLeaderPolicy {
    private static let electionTimeoutsBeforeFailure: Int64 = 3

    private let loop: any EventLoop
    private let electionTimeout: TimeAmount
    /// Fails the open streams that require a leader.
    var endStreams: () -> Void = {}
    var isBehind: () -> Bool = { false }
    var restoreNotice: () -> String? = { nil }
    /// The time at which the leader was lost; nil while there is a leader.
    private var lostAt: NIODeadline?

    init(loop: any EventLoop, electionTimeout: TimeAmount) {
        self.loop = loop
        self.electionTimeout = electionTimeout
        leaderChanged(to: nil)
    }

    /// Whether a new stream that requires a leader is rejected.
    var rejectsNewStreams: Bool {
        lostAt.map { loop.now - $0 >= electionTimeout && !isBehind() } ?? false
    }

    /// The failure of such a stream. A fence must not look like a lost quorum.
    var rejection: RequestFailure { RequestFailure(.noLeader, detail: restoreNotice() ?? "") }

    func leaderChanged(to leader: MemberID?) {
        guard leader == nil else {
            lostAt = nil
            return
        }
        guard lostAt == nil else { return }
        let now = loop.now
        lostAt = now
        let guarded = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleTask(in: electionTimeout * Self.electionTimeoutsBeforeFailure) {
            if guarded.value.lostAt == now { guarded.value.endStreams() }
        }
    }
}
