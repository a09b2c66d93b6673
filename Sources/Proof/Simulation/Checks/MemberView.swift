import MartletRaftCore
import MartletReplica

/// The member state that the checks inspect after each event. `Replica` implements it in a
/// simulation run, and a stub implements it in the tests of the checks.
protocol MemberView: ~Copyable {
    var id: MemberID { get }
    var boot: UInt64 { get }
    var term: Term { get }
    var vote: MemberID? { get }
    var role: Raft.Role { get }
    var isLeader: Bool { get }
    /// The leader of the member's term, if the member knows it.
    var leader: MemberID? { get }
    /// The member's current configuration.
    var configuration: Configuration { get }
    /// The index of the current configuration's entry.
    var configurationIndex: LogIndex { get }
    var commitIndex: LogIndex { get }
    var appliedIndex: LogIndex { get }
    var lastIndex: LogIndex { get }
    /// The last index that the member considers durable.
    var durableIndex: LogIndex { get }
    var stateHash: UInt64 { get }
    var revision: Int64 { get }
    /// The bytes counted towards the quota.
    var logicalBytes: UInt64 { get }
    /// A leader's match index for each peer.
    var peerMatches: [(member: MemberID, match: LogIndex)] { get }
    func position(at index: LogIndex) -> LogPosition?
    func configurationCount(after index: LogIndex) -> Int
}

extension Replica: MemberView {}
