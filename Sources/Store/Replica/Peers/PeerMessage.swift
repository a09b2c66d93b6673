import EtcdWire
import KVCore
import RaftCore

/// What members send one another over the main link, one frame each.
///
/// The layout is little-endian and belongs to the peer protocol version in the hello: a tag byte,
/// then the fields in the order of the cases below.
package enum PeerMessage: Equatable, Sendable {
    /// A message of the consensus; an append's entries travel with their bytes.
    case raft(Message, entryBytes: [[UInt8]])
    /// Writes for the leader of this term to propose; it must not lead another one.
    case forward(term: Term, envelopes: [[UInt8]])
    /// Forwarded writes that were not proposed: they may be sent elsewhere.
    case forwardRefused(ForwardRefusal)
    /// Renew or look at leases.
    case leaseCall(LeaseCall)
    /// The answer to a lease call.
    case leaseAnswer(LeaseAnswer)

    /// Change the membership: the leader works out what that comes to. Only for peers that are able
    /// to (`PeerAbilities.changesMembers`).
    case memberCall(MemberCall)
    /// A change wasn't made, and why.
    case memberRefused(sequence: UInt64, code: UInt8, message: String)

    /// Send a snapshot of this entry or a later one: the sender's own state is of no use.
    case stateWanted(from: LogIndex)

    /// The sender's zone and priority, and whether it is fit to lead now. Only for peers with
    /// `PeerAbilities.knowsPlacement`, like the next.
    case placement(MemberPlacement, canLead: Bool)
    /// An operator has chosen the receiver to lead this term, whatever its priority.
    case leaderHold(Term)
    /// The sender led this term, and has stepped down. Only for `PeerAbilities.hearsStepDown`.
    case steppedDown(Term)

    package struct ForwardRefusal: Equatable, Sendable {
        /// The writes, by sequence.
        package var sequences: [UInt64]
        /// The term they were meant for, and whether the leader's disk is full, so that nobody will take
        /// them soon. Nil for peers that don't follow the rules of version 2.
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
        /// Who calls; nil for a leader that knows no users.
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
            /// Seconds left, out of the seconds granted; true once `index` is applied.
            case alive(secondsLeft: Int64, granted: Int64, index: LogIndex)
            /// There is no such lease once `index` is applied.
            case gone(index: LogIndex)
            /// The member asked doesn't lead.
            case notLeader
            /// The caller may not.
            case refused(EtcdError)
        }
        package var context: UInt64
        package var outcome: Outcome
    }
}

/// What a member understands beyond what the first release did.
public struct PeerAbilities: OptionSet, Equatable, Sendable {
    /// A bit for each, as in the answer to a hello.
    public let rawValue: UInt32

    /// The abilities of these bits, known here or not.
    public init(rawValue: UInt32) { self.rawValue = rawValue }

    /// It changes the membership for others.
    public static let changesMembers = PeerAbilities(rawValue: 1)
    /// It follows rules of version 2, and hears why a write was refused.
    public static let followsRules = PeerAbilities(rawValue: 2)
    /// It sends questions for the length of a round trip back.
    public static let echoes = PeerAbilities(rawValue: 4)
    /// It follows rules of version 3: it knows users and roles.
    public static let knowsUsers = PeerAbilities(rawValue: 8)
    /// It follows rules of version 4: it remembers changes, and knows last wills.
    public static let remembers = PeerAbilities(rawValue: 16)
    /// It supports cluster version 5.
    public static let checksIndirectPermissions = PeerAbilities(rawValue: 32)
    /// It supports cluster version 6.
    public static let purgesAndValidatesDocuments = PeerAbilities(rawValue: 64)
    /// It understands zones and leader priorities.
    public static let knowsPlacement: PeerAbilities = PeerAbilities(rawValue: 128)
    /// It supports cluster version 7.
    public static let revokesTokens: PeerAbilities = PeerAbilities(rawValue: 256)
    /// It takes a leader's notice of stepping down as evidence.
    public static let hearsStepDown: PeerAbilities = PeerAbilities(rawValue: 512)
    /// All that this version is able to.
    public static let all: PeerAbilities = [
        .changesMembers, .followsRules, .echoes, .knowsUsers, .remembers,
        .checksIndirectPermissions, .purgesAndValidatesDocuments, .knowsPlacement, .revokesTokens,
        .hearsStepDown,
    ]

    /// The newest version of the cluster's rules that it follows.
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

/// Why a frame is none of ours. The link it came over is closed.
public struct PeerFault: Error, Equatable, Sendable {
    /// What is wrong with it.
    public var reason: String
}

extension EntryMetadata {
    /// What consensus knows of an entry.
    package init(term: Term, bytes: [UInt8]) {
        self.init(term: term, digest: entryDigest(bytes), byteCount: UInt32(bytes.count))
    }
}

/// Digest of an entry's bytes for the hash chain.
package func entryDigest(_ bytes: [UInt8]) -> UInt64 {
    var hasher = RollingHash()
    bytes.withUnsafeBytes { hasher.combine($0) }
    return hasher.value
}
