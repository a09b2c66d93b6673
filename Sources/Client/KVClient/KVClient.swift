// KVClient: a client for Martlet and any other server of the etcd v3 API.
//
// A `KVClient` holds one connection per endpoint, and all tasks of a program can share it. Requests
// go to the endpoint that responded last, and fail over to the others that serve the same cluster.
//
// Guarantees. A request ends by its deadline. The client retries only reads, and writes that no
// server executed: a write with an unknown outcome throws `KVClientError` of the kind
// `outcomeUnknown` and is not sent twice. A `Watch` delivers every revision once and in order,
// across reconnections and failovers, and reports a compaction instead of leaving a gap. A
// `LeaseSession` keeps a lease alive, grants a new one and registers again if it is lost, and
// reports its state. Every error names the endpoint, the cause and the remedy.
//
// Limits. An endpoint is one host and port, and its name is resolved for each connection. A
// response is one message, so read large ranges in pages (`limit`).

import EtcdMessages
import EtcdWire
import Logging
import MartletHTTP2
import NIOCore
import NIOPosix
import SwiftProtobuf

/// Short names for the messages of the API.
public enum Etcd {
    /// A key with its value and revisions.
    public typealias KeyValue = Mvccpb_KeyValue
    /// A change of one key.
    public typealias Event = Mvccpb_Event
    /// The cluster, member, revision and term that every response carries.
    public typealias ResponseHeader = Etcdserverpb_ResponseHeader
    /// A request to read keys.
    public typealias RangeRequest = Etcdserverpb_RangeRequest
    /// The keys that were read.
    public typealias RangeResponse = Etcdserverpb_RangeResponse
    /// A request to write a key.
    public typealias PutRequest = Etcdserverpb_PutRequest
    /// The response to a put.
    public typealias PutResponse = Etcdserverpb_PutResponse
    /// A request to delete keys.
    public typealias DeleteRangeRequest = Etcdserverpb_DeleteRangeRequest
    /// The number of deleted keys, and optionally their values.
    public typealias DeleteRangeResponse = Etcdserverpb_DeleteRangeResponse
    /// A condition of a transaction.
    public typealias Compare = Etcdserverpb_Compare
    /// An operation of a transaction.
    public typealias RequestOp = Etcdserverpb_RequestOp
    /// The response to an operation of a transaction.
    public typealias ResponseOp = Etcdserverpb_ResponseOp
    /// Conditions, and the operations to run if they hold or fail.
    public typealias TxnRequest = Etcdserverpb_TxnRequest
    /// The branch of a transaction that ran, and its responses.
    public typealias TxnResponse = Etcdserverpb_TxnResponse
    /// The response to a compaction.
    public typealias CompactionResponse = Etcdserverpb_CompactionResponse
    /// A new lease.
    public typealias LeaseGrantResponse = Etcdserverpb_LeaseGrantResponse
    /// The response to a lease revocation.
    public typealias LeaseRevokeResponse = Etcdserverpb_LeaseRevokeResponse
    /// The response to a renewal. A TTL of 0 means that the lease does not exist.
    public typealias LeaseKeepAliveResponse = Etcdserverpb_LeaseKeepAliveResponse
    /// A lease's remaining time and keys. A TTL of -1 means that the lease does not exist.
    public typealias LeaseTimeToLiveResponse = Etcdserverpb_LeaseTimeToLiveResponse
    /// All leases.
    public typealias LeaseLeasesResponse = Etcdserverpb_LeaseLeasesResponse
    /// A member of the cluster.
    public typealias Member = Etcdserverpb_Member
    /// The cluster's members.
    public typealias MemberListResponse = Etcdserverpb_MemberListResponse
    /// The added member, and the resulting membership.
    public typealias MemberAddResponse = Etcdserverpb_MemberAddResponse
    /// The membership after a removal.
    public typealias MemberRemoveResponse = Etcdserverpb_MemberRemoveResponse
    /// The membership after a change of peer URLs.
    public typealias MemberUpdateResponse = Etcdserverpb_MemberUpdateResponse
    /// The membership after a promotion.
    public typealias MemberPromoteResponse = Etcdserverpb_MemberPromoteResponse
    /// The status of one member.
    public typealias StatusResponse = Etcdserverpb_StatusResponse
    /// A hash of one member's store.
    public typealias HashKVResponse = Etcdserverpb_HashKVResponse
    /// An entry of the change history, with its author and reason.
    public typealias ChangeRecord = Martletpb_KeptChange
    /// The author, time and reason of a change.
    public typealias ChangeNote = Martletpb_ChangeNote
    /// A last will or confirmed commit whose lease is still alive.
    public typealias PendingWill = Martletpb_PendingWill
    /// The outcome of a last will or confirmed commit whose lease has ended.
    public typealias EndedWill = Martletpb_EndedWill
    /// The pending and the recently ended last wills and confirmed commits.
    public typealias WillsResponse = Martletpb_WillsResponse
    /// A value that violates a validation rule.
    public typealias ValidationFailure = Martletpb_ValueFault
    /// The response to a defragmentation.
    public typealias DefragmentResponse = Etcdserverpb_DefragmentResponse
    /// A list of alarms.
    public typealias AlarmResponse = Etcdserverpb_AlarmResponse
}

/// The settings of a `KVClient`.
public struct KVClientConfiguration: Sendable {
    /// The endpoints, in failover order. There must be at least one.
    public var endpoints: [Endpoint]
    /// The timeout for connecting.
    public var dialTimeout: Duration
    /// The timeout for a request, including retries and failover.
    public var commandTimeout: Duration
    /// The `user-agent` header.
    public var userAgent: String
    /// The TLS settings.
    public var tls: KVClientTLS
    /// The credentials, used if authentication is enabled.
    public var user: KVClientUser?
    /// Supplies the credentials before each login and each new connection, so that they can be
    /// rotated without a restart. If it throws, names unreadable files or gives a password that the
    /// cluster rejects, the client keeps the previous ones. Lease renewals wait for it, so it must
    /// return quickly.
    public var reloadCredentials: (@Sendable () throws -> KVClientCredentials)?
    /// The reason recorded with each write, of at most 256 bytes. Any reason, even an empty one,
    /// marks the writes as manual changes, which the change history retains after compaction.
    public var reason: String?
    /// Receives connection attempts, failovers and retries. Keys, values and credentials are never
    /// logged. With nil, only services such as `Leadership` and the choice between two clusters
    /// are logged, under the label `KVClient`.
    public var logger: Logger?
    /// Who makes the manual changes, for a cluster without authentication.
    package var author: String?
    /// Receives the choice between two clusters instead of the logger.
    package var warn: (@Sendable (String) -> Void)?
    /// The endpoints that the user gave, at the start. A client that has just these follows their
    /// changes. Any other endpoint counts as discovered, and gets TLS if one of these has it.
    package var profileEndpoints: [Endpoint]?
    /// What to do if the cluster requires a login, and the client has none.
    package var loginRemedy: String?

    /// Creates a configuration with etcd's default timeouts.
    public init(
        endpoints: [Endpoint], dialTimeout: Duration = .seconds(2),
        commandTimeout: Duration = .seconds(5), userAgent: String = "martlet",
        tls: KVClientTLS = KVClientTLS(), user: KVClientUser? = nil, reason: String? = nil
    ) {
        self.reason = reason
        self.endpoints = endpoints
        self.dialTimeout = dialTimeout
        self.commandTimeout = commandTimeout
        self.userAgent = userAgent
        self.tls = tls
        self.user = user
    }
}

/// A client for a cluster, with failover and safe retries. All tasks of a program can share one.
public final class KVClient: Sendable {
    /// The settings that the client was created with.
    public let configuration: KVClientConfiguration
    let pool: ConnectionPool
    /// Nil for a client that can never have a user.
    let login: Login?

    /// Creates a client. It connects on the first request.
    ///
    /// - Parameters:
    ///   - configuration: the endpoints, timeouts and credentials.
    ///   - eventLoops: runs the connections; by default, the process's shared group.
    public init(
        _ configuration: KVClientConfiguration,
        eventLoops: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton
    ) {
        precondition(!configuration.endpoints.isEmpty, "a client requires at least one endpoint")
        self.configuration = configuration
        pool = ConnectionPool(configuration, eventLoops: eventLoops)
        let mayLogIn: Bool = configuration.user != nil || configuration.reloadCredentials != nil
        login = mayLogIn ? Login(pool, timeout: configuration.commandTimeout) : nil
    }

    /// A service hides the errors that it retries, so it logs even if the client does not.
    package func serviceLogger(about kind: String, _ name: String) -> Logger {
        var logger = configuration.logger ?? Logger(label: "KVClient")
        logger[metadataKey: kind] = "\(name)"
        return logger
    }

    /// Closes all connections. Pending and later requests fail.
    public func shutdown() async {
        await pool.shutdown()
    }
}
