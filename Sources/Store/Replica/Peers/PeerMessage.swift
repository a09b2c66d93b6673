import EtcdWire
import KVCore
import MartletRaftCore

/// A message between members on the main link, encoded as one frame.
///
/// The layout is part of the peer protocol version in the hello: a tag byte, then the fields in the
/// order of the cases below, little-endian.
package enum PeerMessage: Equatable, Sendable {
    /// A Raft message, with the payloads of an append's entries.
    case raft(Message, entryBytes: [[UInt8]])
    /// Writes for the leader to propose, but only in this term.
    case forward(term: Term, envelopes: [[UInt8]])
    /// Forwarded writes that were not proposed, and may be retried.
    case forwardRejected(ForwardRejection)
    /// A lease renewal or TTL query for the leader.
    case leaseRequest(LeaseRequest)
    /// The response to a lease request.
    case leaseResponse(LeaseResponse)

    /// A membership request, from which the leader computes the new configuration. Sent only to
    /// peers with `PeerFeatures.changesMembers`.
    case memberRequest(MemberRequest)
    /// The error with which the leader rejected a membership request.
    case memberRejected(sequence: UInt64, code: UInt8, message: String)

    /// Requests a snapshot at this index or later, because the sender's own state is corrupt.
    case snapshotRequest(from: LogIndex)

    /// The sender's zone and priority, and whether it is fit to lead now. Like `leaderHold`, it is
    /// sent only to peers with `PeerFeatures.supportsPlacement`.
    case placement(MemberPlacement, canLead: Bool)
    /// An operator has chosen the receiver to lead this term, whatever its priority.
    case leaderHold(Term)
    /// The sender led this term, and has stepped down. Only for `PeerFeatures.supportsStepDown`.
    case steppedDown(Term)
    /// A majority of the voters has applied this index. Only for `PeerFeatures.reportsApplied`.
    case majorityApplied(LogIndex)
    /// The sender's applied index, in response to `majorityApplied`.
    case applied(LogIndex)

    package struct ForwardRejection: Equatable, Sendable {
        /// The sequence numbers of the rejected writes.
        package var sequences: [UInt64]
        /// The term that the writes were forwarded for, and whether the leader's disk is full, in
        /// which case a retry would not help. Nil for peers that do not support cluster version 2.
        package var reason: Reason?

        package init(sequences: [UInt64], reason: Reason?) {
            self.sequences = sequences
            self.reason = reason
        }

        package struct Reason: Equatable, Sendable {
            package var term: Term
            package var isDiskFull: Bool

            package init(term: Term, isDiskFull: Bool) {
                self.term = term
                self.isDiskFull = isDiskFull
            }
        }
    }

    package struct MemberRequest: Equatable, Sendable {
        package var boot: UInt64
        package var sequence: UInt64
        package var kind: MembershipChange.Kind
        package var body: [UInt8]
    }

    package struct LeaseRequest: Equatable, Sendable {
        package enum Purpose: UInt8, Sendable {
            case renew = 0
            case query = 1
        }
        package var context: UInt64
        package var purpose: Purpose
        package var lease: Int64
        /// The client's user, or nil if the leader does not support authentication.
        package var principal: Principal?

        package init(
            context: UInt64, purpose: Purpose, lease: Int64, principal: Principal? = nil
        ) {
            self.context = context
            self.purpose = purpose
            self.lease = lease
            self.principal = principal
        }
    }

    package struct LeaseResponse: Equatable, Sendable {
        package enum Outcome: Equatable, Sendable {
            /// The remaining and the granted TTL, valid once `index` is applied.
            case alive(secondsLeft: Int64, granted: Int64, index: LogIndex)
            /// There is no such lease once `index` is applied.
            case gone(index: LogIndex)
            /// The recipient of the request is not the leader.
            case notLeader
            /// The caller lacks permission.
            case rejected(EtcdError)
        }
        package var context: UInt64
        package var outcome: Outcome
    }
}

/// The features that a member supports beyond those of the first release.
public struct PeerFeatures: OptionSet, Equatable, Sendable {
    /// One bit per feature, as sent in the response to a hello.
    public let rawValue: UInt32

    /// Creates a set from its bits, including any that this release does not know.
    public init(rawValue: UInt32) { self.rawValue = rawValue }

    /// The member accepts forwarded membership requests.
    public static let changesMembers = PeerFeatures(rawValue: 1)
    /// The member supports cluster version 2, and rejections of forwarded writes with a reason.
    public static let supportsClusterVersion = PeerFeatures(rawValue: 2)
    /// The member responds to echo requests, which measure the round-trip time.
    public static let echoes = PeerFeatures(rawValue: 4)
    /// The member supports cluster version 3: users and roles.
    public static let supportsUsers = PeerFeatures(rawValue: 8)
    /// The member supports cluster version 4: the change history and last wills.
    public static let supportsChangeHistory = PeerFeatures(rawValue: 16)
    /// The member supports cluster version 5.
    public static let checksIndirectPermissions = PeerFeatures(rawValue: 32)
    /// The member supports cluster version 6.
    public static let purgesAndValidatesDocuments = PeerFeatures(rawValue: 64)
    /// The member supports zones and leader priorities.
    public static let supportsPlacement = PeerFeatures(rawValue: 128)
    /// The member supports cluster version 7.
    public static let revokesTokens = PeerFeatures(rawValue: 256)
    /// The member campaigns immediately when its leader announces that it has stepped down.
    public static let supportsStepDown = PeerFeatures(rawValue: 512)
    /// The member exchanges applied indexes, which tell a follower that it is behind.
    public static let reportsApplied = PeerFeatures(rawValue: 1_024)
    /// The member supports cluster version 8.
    public static let recordsChangeIdentity = PeerFeatures(rawValue: 2_048)
    /// All features of this release.
    public static let all: PeerFeatures = [
        .changesMembers, .supportsClusterVersion, .echoes, .supportsUsers, .supportsChangeHistory,
        .checksIndirectPermissions, .purgesAndValidatesDocuments, .supportsPlacement,
        .revokesTokens, .supportsStepDown, .reportsApplied, .recordsChangeIdentity,
    ]

    /// The highest cluster version that the member supports.
    public var clusterVersion: UInt32 {
        if contains(.recordsChangeIdentity) {
            return ClusterVersionRecord.versionWithChangeIdentity
        }
        if contains(.revokesTokens) { return ClusterVersionRecord.versionWithTokenRevocation }
        if contains(.purgesAndValidatesDocuments) {
            return ClusterVersionRecord.versionWithPurgeAndDocumentRules
        }
        if contains(.checksIndirectPermissions) {
            return ClusterVersionRecord.versionWithIndirectPermissions
        }
        if contains(.supportsChangeHistory) { return ClusterVersionRecord.versionWithChangeHistory }
        if contains(.supportsUsers) { return ClusterVersionRecord.versionWithUsers }
        return contains(.supportsClusterVersion)
            ? ClusterVersionRecord.versionWithReplicatedQuota : ClusterVersionRecord.firstVersion
    }
}

/// A protocol violation in a peer's frame. The link that carried it is closed.
public struct PeerFault: Error, Equatable, Sendable {
    /// A description of the violation.
    public var reason: String
}

extension EntryMetadata {
    /// Creates the metadata of an entry from its term and payload.
    package init(term: Term, bytes: [UInt8]) {
        self.init(term: term, digest: entryDigest(bytes), byteCount: UInt32(bytes.count))
    }
}

/// Returns the digest of an entry's payload, for the hash chain.
package func entryDigest(_ bytes: [UInt8]) -> UInt64 {
    var hasher = RollingHash()
    bytes.withUnsafeBytes { hasher.combine($0) }
    return hasher.value
}
