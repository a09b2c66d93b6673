/// An RPC error as clients receive it: a gRPC code and a message. Client libraries match the
/// message literally to distinguish errors.
public struct EtcdError: Error, Equatable, Sendable {
    /// The gRPC status code.
    public let code: GRPCStatusCode
    /// The gRPC status message.
    public let message: String

    /// Creates an error that is not among the predefined ones.
    public init(code: GRPCStatusCode, message: String) {
        self.code = code
        self.message = message
    }
}

// MARK: InvalidArgument

extension EtcdError {
    /// The request has an empty key.
    public static let emptyKey = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: key is not provided")
    /// A put with `ignore_value` or `ignore_lease` found no key, or a transaction operation is
    /// empty.
    public static let keyNotFound = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: key not found")
    /// `ignore_value` was given together with a value.
    public static let valueProvided = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: value is provided")
    /// `ignore_lease` was given together with a lease.
    public static let leaseProvided = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: lease is provided")
    /// A transaction has more comparisons or operations than the limit.
    public static let tooManyOperations = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: too many operations in txn request")
    /// A transaction branch writes one key twice.
    public static let duplicateKey = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: duplicate key given in txn request")
    /// A sort order or target is unknown.
    public static let invalidSortOption = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: invalid sort option")
    /// A member URL is invalid.
    public static let invalidMemberURLs = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: given member URLs are invalid")
    /// The request is larger than the server accepts.
    public static let requestTooLarge = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: request is too large")
    /// The user name is empty.
    public static let userNameEmpty = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: user name is empty")
    /// The role name is empty.
    public static let roleNameEmpty = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: role name is empty")
    /// The user name or the password is wrong; the error does not reveal which.
    public static let authenticationFailed = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: authentication failed, invalid user ID or password")
    /// A permission is missing from the request.
    public static let permissionNotGiven = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: permission not given")
    /// The change would remove root access while authentication is enabled.
    public static let invalidAuthManagement = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: invalid auth management")
    /// Users or roles have changed since the request was authenticated. The client should retry.
    public static let authRevisionOld = EtcdError(
        code: .invalidArgument,
        message: "etcdserver: revision of auth store is old")
}

// MARK: OutOfRange

extension EtcdError {
    /// The revision has been compacted.
    public static let compacted = EtcdError(
        code: .outOfRange,
        message: "etcdserver: mvcc: required revision has been compacted")
    /// The revision does not exist yet.
    public static let futureRevision = EtcdError(
        code: .outOfRange,
        message: "etcdserver: mvcc: required revision is a future revision")
    /// The time to live is beyond 9,000,000,000 s.
    public static let leaseTTLTooLarge = EtcdError(
        code: .outOfRange,
        message: "etcdserver: too large lease TTL")
}

// MARK: ResourceExhausted

extension EtcdError {
    /// The store has reached its quota.
    public static let noSpace = EtcdError(
        code: .resourceExhausted,
        message: "etcdserver: mvcc: database space exceeded")
    /// Too many requests are waiting to be applied.
    public static let tooManyRequests = EtcdError(
        code: .resourceExhausted,
        message: "etcdserver: too many requests")
}

// MARK: NotFound

extension EtcdError {
    /// The lease does not exist.
    public static let leaseNotFound = EtcdError(
        code: .notFound,
        message: "etcdserver: requested lease not found")
    /// The key of a waiting `Lock` or `Campaign` was deleted. etcd says this even if the lease lives.
    public static let lockKeyDeleted = EtcdError(
        code: .unknown, message: "mutex: session is expired")
    /// The member does not exist.
    public static let memberNotFound = EtcdError(
        code: .notFound,
        message: "etcdserver: member not found")
}

// MARK: FailedPrecondition

extension EtcdError {
    /// The requested lease ID is in use.
    public static let leaseExists = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: lease already exists")
    /// Another member has one of the peer URLs.
    public static let peerURLsExist = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: Peer URLs already exists")
    /// The membership change would leave the cluster without a quorum.
    public static let notEnoughStartedMembers = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: re-configuration failed due to not enough started members")
    /// The member is already a voter.
    public static let memberNotLearner = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: can only promote a learner member")
    /// The learner lags too far behind the leader.
    public static let learnerNotReady = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: can only promote a learner member which is in sync with leader")
    /// The cluster already has the maximum number of learners.
    public static let tooManyLearners = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: too many learner members in cluster")
    /// Authentication cannot be enabled without the user root.
    public static let rootUserNotExist = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: root user does not exist")
    /// Authentication cannot be enabled until the user root has the role root.
    public static let rootRoleNotGranted = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: root user does not have root role")
    /// The user already exists.
    public static let userExists = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: user name already exists")
    /// The user does not exist.
    public static let userNotFound = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: user name not found")
    /// The role already exists.
    public static let roleExists = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: role name already exists")
    /// The role does not exist.
    public static let roleNotFound = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: role name not found")
    /// The user does not have the role.
    public static let roleNotGranted = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: role is not granted to the user")
    /// The role does not have the permission.
    public static let permissionNotGranted = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: permission is not granted to the role")
    /// Authentication is disabled.
    public static let authNotEnabled = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: authentication is not enabled")
    /// Only the leader can serve the request.
    public static let notLeader = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: not leader")
    /// The request needs a higher cluster version.
    public static let notCapable = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: not capable")
    /// The target of a leadership transfer cannot become the leader.
    public static let badLeaderTransferee = EtcdError(
        code: .failedPrecondition,
        message: "etcdserver: bad leader transferee")
}

// MARK: Canceled

extension EtcdError {
}

// MARK: PermissionDenied

extension EtcdError {
    /// The user lacks a permission that the request needs.
    public static let permissionDenied = EtcdError(
        code: .permissionDenied,
        message: "etcdserver: permission denied")
}

// MARK: Unauthenticated

extension EtcdError {
    /// The token is unknown or has expired.
    public static let invalidAuthToken = EtcdError(
        code: .unauthenticated,
        message: "etcdserver: invalid auth token")
}

// MARK: Unavailable

extension EtcdError {
    /// The cluster has no leader now.
    public static let noLeader = EtcdError(code: .unavailable, message: "etcdserver: no leader")
    /// The leader changed while the request waited; its outcome is unknown.
    public static let leaderChanged = EtcdError(
        code: .unavailable,
        message: "etcdserver: leader changed")
    /// The server is stopping.
    public static let stopped = EtcdError(code: .unavailable, message: "etcdserver: server stopped")
    /// The request timed out; its outcome is unknown.
    public static let timeout = EtcdError(
        code: .unavailable,
        message: "etcdserver: request timed out")
    /// The request timed out shortly after the leader failed; its outcome is unknown.
    public static let timeoutDueToLeaderFailure = EtcdError(
        code: .unavailable,
        message: "etcdserver: request timed out, possibly due to previous leader failure")
    /// The request timed out after the connection to the leader was lost; its outcome is unknown.
    public static let timeoutDueToConnectionLost = EtcdError(
        code: .unavailable,
        message: "etcdserver: request timed out, possibly due to connection lost")
    /// The cluster is not healthy enough for the membership change.
    public static let unhealthyCluster = EtcdError(
        code: .unavailable,
        message: "etcdserver: unhealthy cluster")
    /// The request was not executed. etcd's Go client retries a write only on this text.
    public static let useAnotherMember = EtcdError(
        code: .unavailable, message: "there is no connection available")
}

// MARK: DataLoss

extension EtcdError {
    /// The members' states differ, and the corruption alarm is raised.
    public static let corrupt = EtcdError(code: .dataLoss, message: "etcdserver: corrupt cluster")
}

// MARK: DeadlineExceeded

extension EtcdError {
    /// The client's deadline has expired.
    public static let deadlineExceeded = EtcdError(
        code: .deadlineExceeded,
        message: "etcdserver: context deadline exceeded")
}

extension EtcdError {
    /// Returns the error that a gRPC server reports for invalid protobuf.
    public static func malformed(_ error: WireError) -> EtcdError {
        EtcdError(code: .internal, message: "grpc: error unmarshalling request: \(error)")
    }
}
