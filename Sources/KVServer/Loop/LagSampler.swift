import MartletRaftCore
import MartletReplica

/// Feeds a replica's progress to `ReplicationLag`, at a bounded rate.
struct LagSampler {
    private static let intervalMicroseconds: Microseconds = 50_000

    private var lag = ReplicationLag()
    private var nextSample: Microseconds = 0

    mutating func sampleIfDue(_ replica: borrowing Replica, now: Microseconds) {
        guard now >= nextSample else { return }
        nextSample = now + Self.intervalMicroseconds
        lag.sample(
            commitIndex: replica.commitIndex, matches: replica.peerMatches.map(\.match), now: now)
    }

    func lags(_ replica: borrowing Replica, now: Microseconds) -> [MemberID: ReplicationLag.Lag] {
        let commitIndex: LogIndex = replica.commitIndex
        return Dictionary(uniqueKeysWithValues: replica.peerMatches).mapValues {
            lag.lag(match: $0, commitIndex: commitIndex, now: now)
        }
    }
}
