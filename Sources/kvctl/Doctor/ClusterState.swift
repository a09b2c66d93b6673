import EtcdMessages
import EtcdWire
import KVClient
import MartletChanges

/// The observations of `kvctl doctor`, which are the input of `Diagnosis`.
struct ClusterState: Sendable {
    /// The member list of the most up-to-date member; empty if no endpoint responds.
    var members: [MemberState] = []
    /// Configured endpoints that are unreachable and not in the member list, or that belong to
    /// another cluster.
    var strayEndpoints: [ClosedPort] = []
    /// The cluster that `members` belong to.
    var examined: ObservedCluster?
    /// Other clusters that have a member at one of its peer URLs.
    var relatedClusters: [ObservedCluster] = []
    var lostReaders: [Reader] = []
    var blockedChanges: Result<[BlockedChange], KVClientError> = .success([])
    var rejections: Result<[RejectedValues], KVClientError> = .success([])
    /// Nil if no member could be asked.
    var access: ClusterAccess?
    var ownCertificates: [OwnCertificate] = []
}

/// A member, and its response if it is reachable.
struct MemberState: Sendable {
    var member: Etcd.Member
    var response: MemberResponse?
    /// Its client URLs at which it is not reachable from this machine.
    var closedClientURLs: [ClosedPort] = []
    /// Its peer URLs that do not accept connections from this machine.
    var closedPeerURLs: [ClosedPort] = []
    /// Set if it does not respond to this machine, but the leader hears it.
    var leaderContact: MemberDetails.Peer?
    /// Whether one of its client URLs is in `--endpoints`, so that it should be reachable.
    var isGivenEndpoint: Bool = false
}

/// An unreachable address.
struct ClosedPort: Equatable, Error {
    /// The stage at which a request failed, earliest first.
    enum Obstacle: Comparable {
        case noConnection
        /// The connection or the request timed out.
        case silence
        /// The port closes connections before it reads from them.
        case connectionLimit
        /// The port is open, but TLS or HTTP/2 fails.
        case handshake
        case starting
        /// The health endpoints respond, but the login or the request does not finish.
        case delay
        /// The member cannot check a password, because it has no leader or is behind.
        case quorum
        /// Likewise, because its restore waits for other members or conflicts with them.
        case restore
        case login
        /// A restored cluster has superseded the member, which therefore refuses logins.
        case fence
        case otherMember
    }

    var url: String
    var cause: String
    var obstacle: Obstacle = .noConnection
}

/// The status that a member returned.
struct MemberResponse: Sendable {
    var status: Etcd.StatusResponse
    /// Martlet's extensions to the status.
    var report: MemberDetails
    /// Nil if the member does not report its time.
    var clock: ClockReading?
    /// Why a linearizable read failed; nil if it succeeded.
    var readFailure: String?
    /// Nil if the alarms could not be listed.
    var alarms: [Etcdserverpb_AlarmMember]?
}

/// A member's clock, compared with the local one.
struct ClockReading: Equatable, Sendable {
    /// How far the member's clock is ahead of the local clock.
    var offsetMicroseconds: Int64
    /// The uncertainty, which is half of the request's latency.
    var errorMicroseconds: Int64

    /// - Parameters:
    ///   - memberTime: the member's clock, in microseconds.
    ///   - requestTime: the local clock when the request was sent.
    ///   - latency: the duration of the request.
    init(memberTime: UInt64, requestTime: UInt64, latency: Duration) {
        let half = TimeParts.nanoseconds(latency) / 2_000
        offsetMicroseconds = Int64(clamping: memberTime) - Int64(clamping: requestTime) - half
        errorMicroseconds = half
    }
}
