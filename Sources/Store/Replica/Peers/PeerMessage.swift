import EtcdWire
import KVCore
import RaftCore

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
    case forwardRefused(ForwardRefusal)
    /// A lease renewal or TTL query for the leader.
    case leaseCall(LeaseCall)
    /// The response to a lease request.
    case leaseAnswer(LeaseAnswer)

    /// A membership request, from which the leader computes the new configuration. Sent only to
    /// peers with `PeerAbilities.changesMembers`.
    case memberCall(MemberCall)
    /// The error with which the leader rejected a membership request.
    case memberRefused(sequence: UInt64, code: UInt8, message: String)

    /// Requests a snapshot at this index or later, because the sender's own state is corrupt.
    case stateWanted(from: LogIndex)

    /// The sender's zone and priority, and whether it is fit to lead now. Like `leaderHold`, it is
    /// sent only to peers with `PeerAbilities.knowsPlacement`.
    case placement(MemberPlacement, canLead: Bool)
    /// An operator has chosen the receiver to lead this term, whatever its priority.
    case leaderHold(Term)
    /// The sender led this term, and has stepped down. Only for `PeerAbilities.hearsStepDown`.
    case steppedDown(Term)

    package struct ForwardRefusal: Equatable, Sendable {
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
            package var hasNoRoom: Bool

            package init(term: Term, hasNoRoom: Bool) {
                self.term = term
                self.hasNoRoom = hasNoRoom
            }
        }
    }

    package struct MemberCall: Equatable, Sendable {
        package var boot: UInt64
        package var sequence: UInt64
        package var kind: MembershipChange.Kind
        package var body: [UInt8]
    }

    package struct LeaseCall: Equatable, Sendable {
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

    package struct LeaseAnswer: Equatable, Sendable {
        package enum Outcome: Equatable, Sendable {
            /// The remaining and the granted TTL, valid once `index` is applied.
            case alive(secondsLeft: Int64, granted: Int64, index: LogIndex)
            /// There is no such lease once `index` is applied.
            case gone(index: LogIndex)
            /// The recipient of the request is not the leader.
            case notLeader
            /// The caller lacks permission.
            case refused(EtcdError)
        }
        package var context: UInt64
        package var outcome: Outcome
    }
}

/// The features that a member supports beyond those of the first release.
public struct PeerAbilities: OptionSet, Equatable, Sendable {
    /// One bit per feature, as sent in the response to a hello.
    public let rawValue: UInt32

    /// Creates a set from its bits, including any that this release does not know.
    public init(rawValue: UInt32) { self.rawValue = rawValue }

    /// The member accepts forwarded membership requests.
    public static let changesMembers = PeerAbilities(rawValue: 1)
    /// The member supports cluster version 2, and rejections of forwarded writes with a reason.
    public static let followsRules = PeerAbilities(rawValue: 2)
    /// The member responds to echo requests, which measure the round-trip time.
    public static let echoes = PeerAbilities(rawValue: 4)
    /// The member supports cluster version 3: users and roles.
    public static let knowsUsers = PeerAbilities(rawValue: 8)
    /// The member supports cluster version 4: the change history and last wills.
    public static let remembers = PeerAbilities(rawValue: 16)
    /// The member supports cluster version 5.
    public static let checksIndirectPermissions = PeerAbilities(rawValue: 32)
    /// The member supports cluster version 6.
    public static let purgesAndValidatesDocuments = PeerAbilities(rawValue: 64)
    /// The member supports zones and leader priorities.
    public static let knowsPlacement: PeerAbilities = PeerAbilities(rawValue: 128)
    /// The member supports cluster version 7.
    public static let revokesTokens: PeerAbilities = PeerAbilities(rawValue: 256)
    /// The member campaigns immediately when its leader announces that it has stepped down.
    public static let hearsStepDown: PeerAbilities = PeerAbilities(rawValue: 512)
    /// All features of this release.
    public static let all: PeerAbilities = [
        .changesMembers, .followsRules, .echoes, .knowsUsers, .remembers,
        .checksIndirectPermissions, .purgesAndValidatesDocuments, .knowsPlacement, .revokesTokens,
        .hearsStepDown,
    ]

    /// The highest cluster version that the member supports.
    public var rulesVersion: UInt32 {
        if contains(.revokesTokens) { return ClusterRules.versionWithTokenRevocation }
        if contains(.purgesAndValidatesDocuments) {
            return ClusterRules.versionWithPurgeAndDocumentRules
        }
        if contains(.checksIndirectPermissions) {
            return ClusterRules.versionWithIndirectPermissions
        }
        if contains(.remembers) { return ClusterRules.versionWithMemory }
        if contains(.knowsUsers) { return ClusterRules.versionWithUsers }
        return contains(.followsRules) ? ClusterRules.versionWithRules : ClusterRules.firstVersion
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
