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

    /// A membership request, from which the leader computes the new configuration.
    case memberRequest(MemberRequest)
    /// The error with which the leader rejected a membership request.
    case memberRejected(sequence: UInt64, code: UInt8, message: String)

    /// Requests a snapshot at this index or later, because the sender's own state is corrupt.
    case snapshotRequest(from: LogIndex)

    /// The sender's zone and priority, and whether it is fit to lead now.
    case placement(MemberPlacement, canLead: Bool)
    /// An operator has chosen the receiver to lead this term, whatever its priority.
    case leaderHold(Term)
    /// The sender led this term, and has stepped down.
    case steppedDown(Term)
    /// A majority of the voters has applied this index.
    case majorityApplied(LogIndex)
    /// The sender's applied index, in response to `majorityApplied`.
    case applied(LogIndex)

    package struct ForwardRejection: Equatable, Sendable {
        /// The sequence numbers of the rejected writes.
        package var sequences: [UInt64]
        /// The term that the writes were forwarded for.
        package var term: Term
        /// Whether the leader's disk is full, in which case a retry would not help.
        package var isDiskFull: Bool

        package init(sequences: [UInt64], term: Term, isDiskFull: Bool) {
            self.sequences = sequences
            self.term = term
            self.isDiskFull = isDiskFull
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
