import EtcdMessages
import EtcdWire
import KVClient

/// What `kvctl doctor` has found out about a cluster, before anything is concluded from it.
struct ClusterState: Sendable {
    /// As the member lists them that has applied most; empty if nobody answers.
    var members: [MemberState] = []
    /// Given endpoints that don't answer and belong to no member, or to another cluster.
    var strayEndpoints: [ClosedPort] = []
    /// The cluster that `members` belong to.
    var examined: ObservedCluster?
    /// Other clusters that have a member at one of its peer URLs.
    var relatedClusters: [ObservedCluster] = []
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
struct ClosedPort: Equatable, Error {
    /// How far a request got, in that order.
    enum Obstacle: Comparable {
        case noConnection
        /// The connection or the request timed out.
        case silence
        /// The port is open, but TLS or HTTP/2 fails.
        case handshake
        case starting
        case login
        case otherMember
    }

    var url: String
    var cause: String
    var obstacle: Obstacle = .noConnection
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
