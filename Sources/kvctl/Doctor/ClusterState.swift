import EtcdMessages
import EtcdWire
import KVClient

/// What `kvctl doctor` has found out about a cluster, before anything is concluded from it.
struct ClusterState: Sendable {
    /// As the member lists them that has applied most; empty if nobody answers.
    var members: [MemberState] = []
    /// Given endpoints that don't answer and belong to no member, or to another cluster.
    var strayEndpoints: [ClosedPort] = []
    var relatedClusters: [RelatedCluster] = []
}

/// Another cluster that has a member at the same peer URL: one was restored from the other.
struct RelatedCluster: Sendable {
    var id: UInt64
    /// The client URL at which one of its members responded.
    var url: String
    var revision: Int64
    var isFenced: Bool
}

/// A member, and what it says if it answers.
struct MemberState: Sendable {
    var member: Etcd.Member
    var answer: MemberAnswer?
    /// Its client URLs that don't lead to it from here.
    var closedClientURLs: [ClosedPort] = []
    /// Its peer URLs to which there is no connection from here.
    var closedPeerURLs: [ClosedPort] = []
}

/// An address that can't be reached.
struct ClosedPort: Equatable, Sendable {
    var url: String
    var cause: String
}

/// What a member says.
struct MemberAnswer: Sendable {
    var status: Etcd.StatusResponse
    /// What etcd's answer has no fields for.
    var report: MemberDetails
    /// Nil if it doesn't tell the time.
    var clock: ClockReading?
    /// Why it serves no linearizable reads; nil if it does.
    var readFailure: String?
    /// Entries that others had committed before it was asked, and that it hasn't applied.
    var missingEntries: UInt64 = 0
    /// Nil if it doesn't say.
    var alarms: [Etcdserverpb_AlarmMember]?
}

/// A clock as it is seen from here.
struct ClockReading: Equatable, Sendable {
    /// How far it is ahead of this machine's, in microseconds.
    var leadMicroseconds: Int64
    /// How far that may be off: half of the time that question and answer took together.
    var errorMicroseconds: Int64

    /// - Parameters:
    ///   - told: what the member's clock said.
    ///   - asked: what this machine's said when it was asked.
    ///   - took: how long the answer took.
    init(told: UInt64, asked: UInt64, took: Duration) {
        let half = TimeParts.nanoseconds(took) / 2_000
        leadMicroseconds = Int64(clamping: told) - Int64(clamping: asked) - half
        errorMicroseconds = half
    }
}
