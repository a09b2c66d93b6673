import Crypto
import EtcdMessages
import EtcdWire
import MartletHTTP2

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension KVClient {
    /// The endpoints, in configured order. Requests for a single member take an index into this
    /// list.
    public var endpoints: [Endpoint] { pool.endpoints }

    /// Lists the cluster's members.
    ///
    /// - Parameter linearizable: whether the leader must confirm the list. Otherwise it may be
    ///   stale.
    public func memberList(
        linearizable: Bool = true
    ) async throws(KVClientError) -> Etcd.MemberListResponse {
        var request = Etcdserverpb_MemberListRequest()
        request.linearizable = linearizable
        return try await call(.memberList, request, effect: .reads)
    }

    /// Adds a member, which must then be started with these peer URLs.
    ///
    /// - Parameters:
    ///   - peerURLs: the URLs at which the other members reach it.
    ///   - isLearner: whether the member has no vote until it is promoted.
    public func memberAdd(
        peerURLs: [String], isLearner: Bool = false
    ) async throws(KVClientError) -> Etcd.MemberAddResponse {
        var request = Etcdserverpb_MemberAddRequest()
        request.peerUrls = peerURLs
        request.isLearner = isLearner
        return try await call(.memberAdd, request, effect: .writes)
    }

    /// Removes a member permanently.
    public func memberRemove(id: UInt64) async throws(KVClientError) -> Etcd.MemberRemoveResponse {
        var request = Etcdserverpb_MemberRemoveRequest()
        request.id = id
        return try await call(.memberRemove, request, effect: .writes)
    }

    /// Changes a member's peer URLs.
    public func memberUpdate(
        id: UInt64, peerURLs: [String]
    ) async throws(KVClientError) -> Etcd.MemberUpdateResponse {
        var request = Etcdserverpb_MemberUpdateRequest()
        request.id = id
        request.peerUrls = peerURLs
        return try await call(.memberUpdate, request, effect: .writes)
    }

    /// Promotes a learner to a voter.
    public func memberPromote(
        id: UInt64
    ) async throws(KVClientError) -> Etcd.MemberPromoteResponse {
        var request = Etcdserverpb_MemberPromoteRequest()
        request.id = id
        return try await call(.memberPromote, request, effect: .writes)
    }

    /// Transfers leadership to a voter. `endpoint` must be the index of the current leader.
    public func moveLeader(to id: UInt64, at endpoint: Int) async throws(KVClientError) {
        var request = Etcdserverpb_MoveLeaderRequest()
        request.targetID = id
        let _: Etcdserverpb_MoveLeaderResponse = try await call(
            .moveLeader, request, effect: .writes, at: endpoint)
    }

    /// Returns the status of the member at an endpoint.
    public func status(at endpoint: Int) async throws(KVClientError) -> Etcd.StatusResponse {
        try await call(.status, Etcdserverpb_StatusRequest(), effect: .reads, at: endpoint)
    }

    /// Checks that the member at an endpoint serves linearizable reads, which shows that it reaches
    /// a leader with a quorum.
    ///
    /// - Returns: the latency of the read.
    public func checkHealth(at endpoint: Int) async throws(KVClientError) -> Duration {
        let started = ContinuousClock.now
        do throws(KVClientError) {
            let _: Etcd.RangeResponse = try await call(
                .range, Self.healthRequest, effect: .reads, at: endpoint)
        } catch {
            // Permissions are checked after a quorum has confirmed the read, so a denial also
            // proves health.
            guard error.kind == .refused(.permissionDenied) else { throw error }
        }
        return ContinuousClock.now - started
    }

    static let healthRequest: Etcd.RangeRequest = .keys(.key(Array("health".utf8)))

    /// Returns the hash of the store of the member at an endpoint.
    ///
    /// - Parameters:
    ///   - endpoint: an index into `endpoints`.
    ///   - revision: the last revision to include; 0 for the latest.
    public func hashKV(
        at endpoint: Int, revision: Int64 = 0
    ) async throws(KVClientError) -> Etcd.HashKVResponse {
        var request = Etcdserverpb_HashKVRequest()
        request.revision = revision
        return try await call(.hashKV, request, effect: .reads, at: endpoint)
    }

    /// Lists the active alarms.
    public func alarms() async throws(KVClientError) -> Etcd.AlarmResponse {
        try await call(.alarm, Etcdserverpb_AlarmRequest(), effect: .reads)
    }

    /// Disarms all alarms. The response lists those that were active.
    public func disarmAlarms() async throws(KVClientError) -> Etcd.AlarmResponse {
        var answer = try await alarms()
        for alarm in answer.alarms {
            var request = Etcdserverpb_AlarmRequest()
            request.action = .deactivate
            request.memberID = alarm.memberID
            request.alarm = alarm.alarm
            let response: Etcd.AlarmResponse = try await call(.alarm, request, effect: .writes)
            answer.header = response.header
        }
        return answer
    }

    /// Makes a member with a corruption alarm replace its state with the leader's. This is a
    /// Martlet extension, which etcd ignores.
    public func resyncMember(id: UInt64) async throws(KVClientError) {
        var request = Etcdserverpb_AlarmRequest()
        request.action = .UNRECOGNIZED(Self.resyncAction)
        request.memberID = id
        request.alarm = .corrupt
        let _: Etcd.AlarmResponse = try await call(.alarm, request, effect: .writes)
    }

    /// An alarm action that etcd does not define.
    private static let resyncAction = 3

    /// Defragments the member at an endpoint. This has an effect only on etcd.
    public func defragment(
        at endpoint: Int
    ) async throws(KVClientError) -> Etcd.DefragmentResponse {
        try await call(.defragment, Etcdserverpb_DefragmentRequest(), effect: .reads, at: endpoint)
    }

    /// Downloads a snapshot from an endpoint and verifies its trailing SHA-256.
    ///
    /// - Parameters:
    ///   - endpoint: an index into `endpoints`.
    ///   - write: receives the bytes in order, including the hash. They are unverified until this
    ///     method returns.
    /// - Returns: the number of bytes, including the hash.
    public func snapshot(
        at endpoint: Int, _ write: ([UInt8]) throws -> Void
    ) async throws -> Int {
        let connection = try await pool.connection(endpoint)
        let name = endpoints[endpoint].description
        let metadata: [(name: String, value: String)]
        do throws(KVClientError) {
            metadata = try await streamMetadata(at: endpoint, reading: [0])
        } catch {
            throw explain(error, needs: "the root role")
        }
        let stream = connection.openStream(
            GRPCRequest(path: RPCMethod.snapshot.path, metadata: metadata))
        var verifier = SnapshotVerifier()
        do throws(GRPCCallError) {
            try await stream.send([])
        } catch {
            throw FailedAttempt(error, effect: .reads, endpoint: name).cause
        }
        stream.finishSending()
        while true {
            let message: [UInt8]?
            do throws(GRPCCallError) {
                message = try await stream.receive()
            } catch {
                throw FailedAttempt(error, effect: .reads, endpoint: name).cause
            }
            guard let message else { break }
            let response: Etcdserverpb_SnapshotResponse = try Self.decode(
                message, endpoint: endpoints[endpoint])
            let blob = [UInt8](response.blob)
            verifier.take(blob)
            try write(blob)
        }
        guard verifier.isValid else {
            throw KVClientError(
                .invalidAnswer, endpoint: name,
                cause: "the snapshot's SHA-256 does not match its \(verifier.byteCount) bytes",
                remedy: "download it again")
        }
        return verifier.byteCount
    }
}

extension Etcd.StatusResponse {
    /// Martlet's extensions to etcd's status. Empty for other servers.
    public var report: MemberDetails {
        (try? MemberDetails(decoding: [UInt8](unknownFields.data)[...])) ?? MemberDetails()
    }
}

/// Checks that a stream of bytes ends with the SHA-256 of all bytes before it.
public struct SnapshotVerifier: Sendable {
    private var hash = SHA256()
    /// The trailing bytes, which are not hashed yet because they may be the hash.
    private var tail: [UInt8] = []
    /// The number of bytes received so far.
    public private(set) var byteCount = 0

    /// Creates a verifier for a new stream.
    public init() {}

    /// Adds the next bytes of the stream.
    public mutating func take(_ bytes: [UInt8]) {
        byteCount += bytes.count
        tail += bytes
        let settled = tail.count - SHA256.byteCount
        guard settled > 0 else { return }
        hash.update(data: tail[..<settled])
        tail.removeFirst(settled)
    }

    /// Whether the bytes so far end with the hash of all preceding bytes.
    public var isValid: Bool {
        tail.count == SHA256.byteCount && hash.finalize().elementsEqual(tail)
    }
}
