import EtcdMessages
import EtcdWire
import Foundation
import KVCore
import MartletByteCoding
import MartletRaftCore
import MartletReplica
import SwiftProtobuf

/// Checks every response against a model of the store.
///
/// As soon as an entry commits on any member, the model applies it and records the expected
/// response. A write's response is compared with that record, and a read's response with the model
/// at the revision in its header. A request with an unknown outcome may commit at any later time. A
/// request that definitely failed must never commit.
public struct Oracle {
    private struct Expectation {
        var outcome: Model.Outcome
        var revision: Int64
        var index: LogIndex
        /// The index in `UserHistory` of the auth state after the entry.
        var users: Int

        /// A write that the quota rejects changes nothing, and is retried after a compaction.
        var isRetryable: Bool { if case .failed(.noSpace) = outcome { true } else { false } }
    }
    private(set) var model: Model
    private(set) var users: UserHistory
    /// The newest auth state that was acknowledged to any client.
    private(set) var acknowledgedUsers = UserHistory().newest
    private(set) var leases: LeaseOracle
    private(set) var leasePermissions = LeasePermissions()
    private var expectations: [SimulatedRequestID: Expectation] = [:]
    private var definitelyFailed: Set<SimulatedRequestID> = []
    private var grantedAt: [Int64: Microseconds] = [:]
    /// The highest revision that any client has seen.
    private(set) var acknowledged: Int64 = 1
    /// The newest compaction that was acknowledged to any client.
    private(set) var acknowledgedCompaction: Int64 = 0
    /// The highest revision that each session has seen from each process, which bounds its
    /// serializable reads.
    private var lastSeen: [SessionKey: Int64] = [:]
    /// The number of checked responses, by kind. Tests use it to verify that the checks have run.
    private(set) var counts = Counts()

    private struct SessionKey: Hashable {
        var session: Int
        var member: Int
        var boot: UInt64
    }
    /// The number of requests and entries that the oracle has checked.
    public struct Counts: Sendable {
        /// Acknowledged writes.
        public var writes = 0
        /// Successful reads.
        public var reads = 0
        /// Successful lease requests.
        public var leaseRequests = 0
        /// Requests that definitely failed.
        public var failures = 0
        /// Requests with an unknown outcome.
        public var unknown = 0
        /// Committed entries.
        public var entries = 0
        /// Acknowledged changes to users and roles.
        public var userChanges = 0
        /// Requests that were denied for lack of permission.
        public var denials = 0

        mutating func add(_ other: Counts) {
            writes += other.writes
            reads += other.reads
            leaseRequests += other.leaseRequests
            failures += other.failures
            unknown += other.unknown
            entries += other.entries
            userChanges += other.userChanges
            denials += other.denials
        }
    }

    /// The maximum number of operations in one branch of a transaction.
    private let maxOperations: Int
    /// The member IDs of every configuration so far, including the initial one.
    private var memberships: Set<Set<UInt64>> = []
    private var removedIDs: Set<MemberID> = []
    private var latestMembers: [MembershipRecord.Item] = []
    /// The `HashKV` results that members have returned, by revision and compaction.
    private var hashes: [HashedState: UInt32] = [:]

    private struct HashedState: Hashable {
        var revision: Int64
        var compacted: Int64
    }

    init(
        leases: LeaseOracle, model: Model = Model(), maxOperations: Int = 128,
        members: [MemberID] = []
    ) {
        self.leases = leases
        self.model = model
        users = UserHistory(model.users)
        self.maxOperations = maxOperations
        if !members.isEmpty { memberships = [Set(members)] }
        acknowledged = model.revision
        acknowledgedCompaction = model.compacted
    }

    // MARK: - Committed entries

    /// Applies a committed entry to the model and records the expected response.
    mutating func committed(
        _ bytes: [UInt8], at position: LogPosition, now: Microseconds
    ) throws(Violation) {
        counts.entries += 1
        let envelope: Envelope
        let outcome: Model.Outcome
        let breaksRule: Bool
        do {
            envelope = try Envelope(decoding: bytes)
            breaksRule = try model.validatedPuts(of: envelope).contains {
                SimulatedValidator.rejects($0.put.value, rule: $0.rule.value)
            }
            outcome = try model.apply(envelope, term: position.term)
        } catch {
            throw Violation("Oracle", "entry \(position.label) cannot be decoded: \(error)")
        }
        leasePermissions.observe(model)
        if envelope.kind == .configuration, let record = MembershipRecord.decode(envelope.body) {
            memberships.insert(Set(record.members.map(\.id)))
            guard removedIDs.isSubset(of: record.removedIDs) else {
                throw Violation("Oracle", "entry \(position.label) undoes the removal of a member")
            }
            removedIDs = Set(record.removedIDs)
            for old in latestMembers where !removedIDs.contains(old.id) {
                let role: MemberRole? = record.members.first { $0.id == old.id }?.role
                guard role != old.role, role != .voter else { continue }
                throw Violation("Oracle", "entry \(position.label) undoes a change of n\(old.id)")
            }
            latestMembers = record.members
        }
        switch outcome {
        case .granted(let lease, let seconds):
            leases.granted(
                lease, seconds: seconds, invokedAt: grantedAt[lease] ?? now, now: now)
        case .revoked(let lease): leases.revoked(lease, now: now)
        case .expired(let ended): for lease in ended { try leases.expired(lease, now: now) }
        case .users: users.note(model.users, at: model.revision)
        case .put, .txn, .will:
            if breaksRule {
                throw Violation("Oracle", "entry \(position.label) violates a validation rule")
            }
        case .outdatedValidation: return
        case .deleteRange, .compacted, .failed, .nothing: break
        }
        guard let call = try Self.call(of: envelope, position) else { return }
        guard !definitelyFailed.contains(call) else {
            throw Violation(
                "Oracle",
                "request \(call) definitely failed, but committed as entry \(position.label)")
        }
        guard expectations[call]?.isRetryable ?? true else {
            throw Violation(
                "Oracle",
                """
                request \(call) committed twice, as entries \(expectations[call]!.index) and \
                \(position.label)
                """
            )
        }
        expectations[call] = Expectation(
            outcome: outcome, revision: model.revision, index: position.index, users: users.newest)
    }

    static func call(
        of envelope: Envelope, _ position: LogPosition
    ) throws(Violation) -> SimulatedRequestID? {
        switch envelope.kind {
        case .put, .deleteRange, .txn, .compact, .leaseRevoke, .confirmedCommit, .will:
            return SimulatedRequest.id(inBody: envelope.body)
        case .leaseGrant:
            guard let grant = try? LeaseGrantRequest(decoding: envelope.body) else {
                throw Violation("Oracle", "the grant in entry \(position.label) cannot be decoded")
            }
            return SimulatedRequestID(grant.id)
        case .auth: return AuthEntry.decode(envelope.body)?.tokenSecret.integer(at: 0)
        case .noop, .leaseCheckpoint, .leaseExpiry, .memberAttributes, .configuration, .alarm,
            .clusterVersion, .memberReport, .historyExpiry, .purge:
            return nil
        }
    }

    /// Records a request that is about to be sent.
    mutating func invoked(_ request: SimulatedRequest) {
        if case .grant(let lease, _) = request.operation { grantedAt[lease] = request.invokedAt }
        leasePermissions.invoked(request, model)
    }

    mutating func leaderClockJumped(ahead: Microseconds, now: Microseconds) {
        leases.leaderClockJumped(ahead: ahead, now: now)
    }

    // MARK: - Responses

    /// Records that a request has succeeded, failed or been abandoned.
    mutating func ended(_ request: SimulatedRequest, now: Microseconds) {
        if case .keepAlive(let lease) = request.operation { leases.renewalEnded(lease, now: now) }
    }

    /// Checks a successful response.
    mutating func succeeded(_ request: SimulatedRequest, _ message: [UInt8]) throws(Violation) {
        defer { leasePermissions.forget(request) }
        if !request.isWrite { try checkPermissions(request) }
        do {
            switch request.operation {
            case .put, .deleteRange, .txn, .compact, .grant, .revoke, .users, .confirmedCommit,
                .will:
                if request.isWrite {
                    try checkWrite(request, message)
                } else if case .txn(let txn) = request.operation {
                    try checkReadOnly(txn, request, message)
                }
            case .range(let range): try checkRange(range, request, message)
            case .keepAlive(let lease):
                counts.leaseRequests += 1
                let response = try Etcdserverpb_LeaseKeepAliveResponse(serializedBytes: message)
                try checkFloor(response.header, request, isRelayed: true)
                try leases.renewed(lease, seconds: response.ttl, invokedAt: request.invokedAt)
            case .timeToLive(let lease):
                counts.leaseRequests += 1
                let response = try Etcdserverpb_LeaseTimeToLiveResponse(serializedBytes: message)
                try checkFloor(response.header, request)
                try leases.reported(
                    lease, secondsLeft: response.ttl, granted: response.grantedTtl,
                    invokedAt: request.invokedAt)
                try checkKeys(response, lease)
            case .leases:
                counts.leaseRequests += 1
                let response = try Etcdserverpb_LeaseLeasesResponse(serializedBytes: message)
                try checkFloor(response.header, request)
                try leases.listed(response.leases.map(\.id), invokedAt: request.invokedAt)
            case .members:
                counts.reads += 1
                let response = try Etcdserverpb_MemberListResponse(serializedBytes: message)
                try checkFloor(response.header, request)
                try checkMembers(response.members)
            case .hash: try checkHash(message, request)
            }
        } catch let violation as Violation {
            throw violation
        } catch {
            throw Violation(
                "Oracle", "the response to \(request.summary) cannot be decoded: \(error)")
        }
    }

    /// Checks a failed request.
    mutating func failed(_ request: SimulatedRequest, _ failure: RequestFailure) throws(Violation) {
        defer { leasePermissions.forget(request) }
        switch Self.meaning(of: failure, for: request) {
        case .unknown: counts.unknown += 1
        case .nothingHappened:
            counts.failures += 1
            guard request.isWrite else { return }
            if let expectation = expectations[request.id], !expectation.isRetryable {
                throw Violation(
                    "Oracle",
                    """
                    \(request.summary) failed (\(failure.error)), but committed as entry \
                    \(expectation.index)
                    """
                )
            }
            definitelyFailed.insert(request.id)
        case .rejected(let error):
            counts.failures += 1
            try checkRejection(request, error)
        }
    }

    /// Counts a request that will never get a response.
    mutating func abandoned(_ request: SimulatedRequest) {
        counts.unknown += 1
        leasePermissions.forget(request)
    }

    private enum Meaning {
        case unknown
        case nothingHappened
        /// The store rejected the request.
        case rejected(EtcdError)
    }

    private static func meaning(of failure: RequestFailure, for request: SimulatedRequest)
        -> Meaning
    {
        if failure.error.isTimeout { return request.isWrite ? .unknown : .nothingHappened }
        return switch failure.error {
        case .noLeader, .tooManyRequests, .noSpace, .notLeader, .unhealthyCluster, .leaderChanged,
            .corrupt, .useAnotherMember:
            .nothingHappened
        default: .rejected(failure.error)
        }
    }

    private mutating func checkRejection(_ request: SimulatedRequest, _ error: EtcdError)
        throws(Violation)
    {
        Check.rejections.decided()
        if error.isAuthError { counts.denials += 1 }
        if request.isWrite {
            guard let expectation = expectations[request.id], !expectation.isRetryable else {
                // A write without a log entry was rejected before its proposal, which only a few
                // reasons justify.
                guard
                    request.isRejected(with: error, maxOperations: maxOperations)
                        || isUnauthenticated(request, error) || isDeniedAttachment(request, error)
                        || isDeniedToReader(request, error)
                        || error == SimulatedValidator.rejection
                else {
                    throw Violation(
                        "Oracle",
                        "\(request.summary) was rejected with \(error), but has no log entry")
                }
                Exemption.rejectionBeforeProposal.applies()
                return
            }
            if case .failed(let expected) = expectation.outcome, expected == error { return }
            throw Violation(
                "Oracle",
                """
                \(request.summary) was rejected with \(error), but the model expects \
                \(expectation.outcome)
                """
            )
        }
        if error.isAuthError { return try checkDenial(request, error) }
        // A read may be rejected only if it is invalid, or if its revision is compacted or in the
        // future.
        let wanted = request.wantedRevisions
        let isRight =
            switch error {
            case .compacted: wanted.contains { $0 < model.compacted }
            case .tooManyOperations, .duplicateKey, .emptyKey:
                request.isRejected(with: error, maxOperations: maxOperations)
            case .futureRevision: wanted.contains { $0 > request.floor || request.isSerializable }
            default: false
            }
        guard isRight else {
            throw Violation("Oracle", "\(request.summary) was wrongly rejected with \(error)")
        }
    }

    // MARK: - Writes

    private mutating func checkWrite(_ request: SimulatedRequest, _ message: [UInt8]) throws {
        Check.writes.decided()
        counts.writes += 1
        guard let expectation = expectations[request.id] else {
            throw Violation("Oracle", "\(request.summary) was acknowledged but is not committed")
        }
        let header: Etcdserverpb_ResponseHeader
        let matches: Bool
        switch expectation.outcome {
        case .put(let expected):
            var response = try Etcdserverpb_PutResponse(serializedBytes: message)
            header = response.header
            response.clearHeader()
            matches = response == expected
        case .deleteRange(let expected):
            var response = try Etcdserverpb_DeleteRangeResponse(serializedBytes: message)
            header = response.header
            response.clearHeader()
            matches = response == expected
        case .txn(let expected):
            let response = try Etcdserverpb_TxnResponse(serializedBytes: message)
            header = response.header
            matches = response.withoutHeaders == expected
        case .compacted:
            header = try Etcdserverpb_CompactionResponse(serializedBytes: message).header
            matches = true
        case .granted(let lease, let seconds):
            let response = try Etcdserverpb_LeaseGrantResponse(serializedBytes: message)
            header = response.header
            matches = response.id == lease && response.ttl == seconds
        case .revoked:
            header = try Etcdserverpb_LeaseRevokeResponse(serializedBytes: message).header
            matches = true
        case .will:
            header = try Martletpb_WillResponse(serializedBytes: message).header
            matches = true
        case .users:
            header = try Etcdserverpb_AuthEnableResponse(serializedBytes: message).header
            matches = true
            counts.userChanges += 1
            acknowledgedUsers = max(acknowledgedUsers, expectation.users)
        case .failed, .outdatedValidation, .expired, .nothing:
            throw Violation(
                "Oracle",
                "\(request.summary) succeeded, but the model expects \(expectation.outcome)")
        }
        guard matches, header.revision == expectation.revision else {
            throw Violation(
                "Oracle",
                """
                \(request.summary) returned revision \(header.revision), but the model expects \
                \(expectation.outcome) at \(expectation.revision)
                """)
        }
        acknowledged = max(acknowledged, header.revision)
        if case .compact(let revision) = request.operation {
            acknowledgedCompaction = max(acknowledgedCompaction, revision)
        }
    }

    // MARK: - Reads

    /// Checks that a response is not older than the revisions seen before the request was sent. A
    /// serializable read is compared only with its own session's responses from that process.
    private mutating func checkFloor(
        _ header: Etcdserverpb_ResponseHeader, _ request: SimulatedRequest, isRelayed: Bool = false
    ) throws(Violation) {
        guard header.revision <= model.revision else {
            throw Violation(
                "Oracle", "\(request.summary) returned the uncommitted revision \(header.revision)")
        }
        let place = SessionKey(session: request.session, member: request.member, boot: request.boot)
        // A follower relays a renewal without waiting for its own apply.
        let floor = request.isSerializable || isRelayed ? lastSeen[place] ?? 1 : request.floor
        Check.reads.decided()
        guard header.revision >= floor else {
            throw Violation(
                "Oracle",
                """
                stale read: \(request.summary) returned revision \(header.revision), but \
                \(floor) had been seen before it was sent
                """)
        }
        lastSeen[place] = max(lastSeen[place] ?? 1, header.revision)
        acknowledged = max(acknowledged, header.revision)
    }

    private mutating func checkRange(
        _ range: Etcdserverpb_RangeRequest, _ request: SimulatedRequest, _ message: [UInt8]
    ) throws {
        counts.reads += 1
        var response = try Etcdserverpb_RangeResponse(serializedBytes: message)
        let header = response.header
        try checkFloor(header, request)
        response.clearHeader()
        let revision = range.revision > 0 ? range.revision : header.revision
        guard range.serializable || revision >= request.compactionFloor else {
            throw Violation("Oracle", "\(request.summary) returned a compacted revision")
        }
        guard range.revision <= header.revision,
            response == model.range(range, at: revision)
        else {
            throw Violation(
                "Oracle",
                """
                \(request.summary) returned revision \(header.revision) with \
                \(response.kvs.map { "\($0.key.count):\($0.modRevision)" }), but the model expects \
                \(model.range(range, at: revision).kvs.map { "\($0.key.count):\($0.modRevision)" })
                """)
        }
    }

    private mutating func checkReadOnly(
        _ txn: Etcdserverpb_TxnRequest, _ request: SimulatedRequest, _ message: [UInt8]
    ) throws {
        counts.reads += 1
        let response = try Etcdserverpb_TxnResponse(serializedBytes: message)
        try checkFloor(response.header, request)
        guard case .success(let expected) = model.read(txn, at: response.header.revision),
            response.withoutHeaders == expected
        else {
            throw Violation(
                "Oracle",
                "\(request.summary) differs from the model at revision \(response.header.revision)")
        }
    }

    /// Checks that the listed members were the cluster's configuration at some time.
    private func checkMembers(_ listed: [Etcdserverpb_Member]) throws(Violation) {
        let ids = listed.map(\.id)
        guard memberships.isEmpty || memberships.contains(Set(ids)), Set(ids).count == ids.count
        else {
            throw Violation("Oracle", "members \(ids) were never the cluster's configuration")
        }
    }

    /// Checks that all members return the same hash for the same revision and compaction.
    private mutating func checkHash(_ message: [UInt8], _ request: SimulatedRequest) throws {
        counts.reads += 1
        let response = try Etcdserverpb_HashKVResponse(serializedBytes: message)
        let revision = response.hashRevision > 0 ? response.hashRevision : response.header.revision
        let state = HashedState(revision: revision, compacted: response.compactRevision)
        guard hashes[state, default: response.hash] == response.hash else {
            throw Violation("Oracle", "members return different hashes for revision \(revision)")
        }
        hashes[state] = response.hash
    }

    private func checkKeys(
        _ response: Etcdserverpb_LeaseTimeToLiveResponse, _ lease: Int64
    ) throws(Violation) {
        guard response.ttl > 0,
            !Exemption.keysOfChangedLease.applies(if: response.header.revision != model.revision)
        else { return }
        Check.leaseKeys.decided()
        guard
            response.keys.map(Array.init).sorted(by: { $0.lexicographicallyPrecedes($1) })
                == model.keys(ofLease: lease)
        else {
            throw Violation("Oracle", "lease \(lease) is reported with the wrong keys")
        }
    }
}

extension EtcdError {
    /// Whether a write that fails with this error may still commit.
    var isTimeout: Bool {
        [.timeout, .timeoutDueToLeaderFailure, .timeoutDueToConnectionLost, .deadlineExceeded]
            .contains(self)
    }
}

extension SimulatedRequest {
    /// Whether the response may be stale.
    var isSerializable: Bool {
        switch operation {
        case .range(let range): range.serializable
        case .txn(let txn): txn.isSerializable
        // Each member hashes its local state.
        case .hash: true
        case .put, .deleteRange, .compact, .grant, .keepAlive, .revoke, .timeToLive, .leases,
            .members, .users, .confirmedCommit, .will:
            false
        }
    }

    /// Whether the request is invalid with this error, regardless of the store's contents.
    fileprivate func isRejected(with error: EtcdError, maxOperations: Int) -> Bool {
        switch operation {
        case .put(let put): put.isRejected(with: error)
        case .deleteRange(let deletion): error == .emptyKey && deletion.key.isEmpty
        case .range(let range): error == .emptyKey && range.key.isEmpty
        case .grant(_, let seconds): error == .leaseTTLTooLarge && seconds > 9_000_000_000
        case .txn(let txn): txn.isRejected(with: error, maxOperations: maxOperations)
        // Rejected until the cluster version supports authentication.
        case .users: error == .notCapable
        // Rejected until the cluster version supports last wills.
        case .confirmedCommit(_, let txn), .will(_, let txn?):
            error == .notCapable || txn.isRejected(with: error, maxOperations: maxOperations)
        case .will(_, nil): error == .notCapable
        case .compact, .keepAlive, .revoke, .timeToLive, .leases, .members, .hash: false
        }
    }

    /// The explicit revisions that the request reads.
    var wantedRevisions: [Int64] {
        switch operation {
        case .range(let range): [range.revision]
        case .txn(let txn): txn.wantedRevisions
        case .hash(let revision): [revision]
        case .put, .deleteRange, .compact, .grant, .keepAlive, .revoke, .timeToLive, .leases,
            .members, .users, .confirmedCommit, .will:
            []
        }
    }
}

extension Etcdserverpb_TxnRequest {
    fileprivate func isRejected(with error: EtcdError, maxOperations: Int) -> Bool {
        if error == .tooManyOperations, !fits(within: maxOperations) { return true }
        return isRejected(with: error)
    }

    /// Whether any comparison or operation is invalid with this error, in either branch.
    fileprivate func isRejected(with error: EtcdError) -> Bool {
        if error == .emptyKey, compare.contains(where: \.key.isEmpty) { return true }
        return (success + failure).contains { operation in
            switch operation.request {
            case .requestPut(let put): put.isRejected(with: error)
            case .requestTxn(let nested): nested.isRejected(with: error)
            case .requestRange(let range): error == .emptyKey && range.key.isEmpty
            case .requestDeleteRange(let deletion): error == .emptyKey && deletion.key.isEmpty
            case nil: false
            }
        }
    }

    /// Whether the transaction is within the operation limit. A nested transaction may use the
    /// budget that the longest list leaves.
    fileprivate func fits(within budget: Int) -> Bool {
        let longest = max(compare.count, success.count, failure.count)
        return longest <= budget
            && (success + failure).allSatisfy { operation in
                guard case .requestTxn(let nested)? = operation.request else { return true }
                return nested.fits(within: budget - longest)
            }
    }

    fileprivate var wantedRevisions: [Int64] {
        (success + failure).flatMap { operation -> [Int64] in
            switch operation.request {
            case .requestRange(let range): [range.revision]
            case .requestTxn(let nested): nested.wantedRevisions
            case .requestPut, .requestDeleteRange, nil: []
            }
        }
    }
}

extension Etcdserverpb_TxnResponse {
    /// The response without its header and those of its nested responses.
    var withoutHeaders: Self {
        var plain = self
        plain.clearHeader()
        plain.responses = responses.map { answer in
            var plain = answer
            switch answer.response {
            case .responseRange(var range):
                range.clearHeader()
                plain.responseRange = range
            case .responsePut(var put):
                put.clearHeader()
                plain.responsePut = put
            case .responseDeleteRange(var deletion):
                deletion.clearHeader()
                plain.responseDeleteRange = deletion
            case .responseTxn(let nested): plain.responseTxn = nested.withoutHeaders
            case nil: break
            }
            return plain
        }
        return plain
    }
}

extension Etcdserverpb_PutRequest {
    fileprivate func isRejected(with error: EtcdError) -> Bool {
        switch error {
        case .emptyKey: key.isEmpty
        case .valueProvided: ignoreValue && !value.isEmpty
        case .leaseProvided: ignoreLease && lease != 0
        default: false
        }
    }
}
