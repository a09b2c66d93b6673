import EtcdMessages
import EtcdWire
import Foundation
import KVCore
import MartletByteCoding
import MartletRaftCore
import MartletReplica
import SwiftProtobuf

/// Identifies a request for the whole run. It is sent as an unknown protobuf field, so that the
/// oracle can recognize the request in the log.
typealias SimulatedRequestID = UInt64

/// A request of a simulated client.
struct SimulatedRequest {
    /// The requested operation.
    enum Operation {
        case put(Etcdserverpb_PutRequest)
        case deleteRange(Etcdserverpb_DeleteRangeRequest)
        case txn(Etcdserverpb_TxnRequest)
        case range(Etcdserverpb_RangeRequest)
        case compact(revision: Int64)
        case grant(lease: Int64, seconds: Int64)
        case keepAlive(lease: Int64)
        case revoke(lease: Int64)
        case timeToLive(lease: Int64)
        case leases
        case members
        /// A `HashKV` request at a revision, or at the current revision if that is 0.
        case hash(revision: Int64)
        /// A change to users or roles.
        case users(AuthChange)
        /// A confirmed commit, which is reverted when its lease ends.
        case confirmedCommit(lease: Int64, Etcdserverpb_TxnRequest)
        /// Sets a lease's last will. A nil transaction clears it and confirms the lease's changes.
        case will(lease: Int64, Etcdserverpb_TxnRequest?)
    }

    var id: SimulatedRequestID
    var session: Int
    var operation: Operation
    var invokedAt: Microseconds
    /// The member that received the request. `boot` identifies its process.
    var member: Int
    var boot: UInt64
    /// The highest revision that any client had seen when the request was sent.
    var floor: Int64
    /// The highest acknowledged compaction when the request was sent.
    var compactionFloor: Int64
    /// The client's timeout, or nil if it sets none.
    var timeoutMicroseconds: Microseconds?
    /// The authenticated user, or nil for an anonymous client.
    var principal: Principal?
    /// Whether the request is a manual change, which the change history records.
    var isManual = false
    /// The newest auth state that any client knew to be in effect when the request was sent.
    var usersFloor = 0
    /// The cluster version when the request was sent.
    var versionFloor = ClusterVersionRecord.newestVersion

    /// The protobuf field number that carries the request's ID.
    static let idField: UInt32 = 1_000

    /// The identity that a manual request with this ID carries. Older clients send none.
    static func identity(of id: SimulatedRequestID) -> ChangeIdentity? {
        guard id % 5 != 0 else { return nil }
        var identity = ChangeIdentity(id: Int64(id / 2 + 1))
        identity.after = Int64(id % 7)
        identity.reverts = Int64(id % 3)
        identity.isFinished = id % 2 == 0
        return identity
    }

    var extras: [UInt8] {
        guard isManual else { return [] }
        var extras = EntryExtras(reason: [])
        extras.identity = Self.identity(of: id)
        return extras.encode()
    }

    /// Whether the request creates a log entry.
    var isWrite: Bool {
        switch operation {
        case .put, .deleteRange, .compact, .grant, .revoke, .users, .confirmedCommit, .will: true
        case .txn(let txn): !txn.isReadOnly
        case .range, .keepAlive, .timeToLive, .leases, .members, .hash: false
        }
    }

    /// The puts in the request, including those of a last will.
    var puts: [Etcdserverpb_PutRequest] {
        switch operation {
        case .put(let put): [put]
        case .txn(let txn), .confirmedCommit(_, let txn), .will(_, let txn?): txn.puts
        case .deleteRange, .range, .compact, .grant, .keepAlive, .revoke, .timeToLive, .leases,
            .members, .hash, .users, .will(_, nil):
            []
        }
    }

    var kind: ClientRequest.Kind {
        switch operation {
        case .put: .put
        case .deleteRange: .deleteRange
        case .txn: .txn
        case .range: .range
        case .compact: .compact
        case .grant: .leaseGrant
        case .keepAlive: .leaseKeepAlive
        case .revoke: .leaseRevoke
        case .timeToLive: .leaseTimeToLive
        case .leases: .leaseLeases
        case .members: .memberList
        case .hash: .hashKV
        case .users: .auth(.change)
        case .confirmedCommit: .extensionRequest(.confirmedCommit)
        case .will: .extensionRequest(.will)
        }
    }

    /// The encoded request. A write also carries the request's ID.
    var body: [UInt8] {
        var bytes: [UInt8]
        switch operation {
        case .put(let put): bytes = Self.bytes(put)
        case .deleteRange(let deletion): bytes = Self.bytes(deletion)
        case .txn(let txn): bytes = Self.bytes(txn)
        case .range(let range): bytes = Self.bytes(range)
        case .compact(let revision):
            bytes = Self.bytes(
                Etcdserverpb_CompactionRequest.with {
                    $0.revision = revision
                    $0.physical = revision.isMultiple(of: 4)
                })
        case .grant(let lease, let seconds):
            bytes = Self.bytes(
                Etcdserverpb_LeaseGrantRequest.with {
                    $0.id = lease
                    $0.ttl = seconds
                })
        case .keepAlive(let lease):
            bytes = Self.bytes(Etcdserverpb_LeaseKeepAliveRequest.with { $0.id = lease })
        case .revoke(let lease):
            bytes = Self.bytes(Etcdserverpb_LeaseRevokeRequest.with { $0.id = lease })
        case .timeToLive(let lease):
            bytes = Self.bytes(
                Etcdserverpb_LeaseTimeToLiveRequest.with {
                    $0.id = lease
                    $0.keys = true
                })
        case .leases: bytes = []
        case .members:
            bytes = Self.bytes(Etcdserverpb_MemberListRequest.with { $0.linearizable = true })
        case .hash(let revision):
            bytes = Self.bytes(Etcdserverpb_HashKVRequest.with { $0.revision = revision })
        case .confirmedCommit(let lease, let txn):
            bytes = Self.bytes(
                Martletpb_ProvisionalRequest.with {
                    $0.lease = lease
                    $0.txn = txn
                })
        case .will(let lease, let txn):
            var request = Martletpb_WillRequest()
            request.lease = lease
            if let txn { request.txn = txn }
            bytes = Self.bytes(request)
        case .users(let change):
            return Self.body(of: change, id: id)
        }
        if isWrite { WireWriter.appendUInt64(Self.idField, id, to: &bytes) }
        return bytes
    }

    static func body(of change: AuthChange, id: SimulatedRequestID) -> [UInt8] {
        // The store uses only the secret of the first auth change, and any value works here.
        var secret: [UInt8] = []
        secret.append(littleEndian: id)
        secret += [UInt8](repeating: 0, count: AuthState.tokenSecretBytes - secret.count)
        return AuthEntry(change, tokenSecret: secret).encode()
    }

    private static func bytes(_ message: some SwiftProtobuf.Message) -> [UInt8] {
        guard let bytes: [UInt8] = try? message.serializedBytes() else {
            preconditionFailure("a request without required fields must be serializable")
        }
        return bytes
    }

    /// Returns the request ID in an entry's body, or nil if no simulated client sent it. A member
    /// re-encodes lease grants, so their lease ID serves as the request ID instead.
    static func id(inBody body: ArraySlice<UInt8>) -> SimulatedRequestID? {
        var reader = WireReader(body)
        while let tag = try? reader.nextTag() {
            if tag.fieldNumber == idField { return try? reader.readUInt64(tag) }
            guard (try? reader.skip(tag)) != nil else { return nil }
        }
        return nil
    }

    /// A one-line description for the trace.
    var summary: String {
        func text(_ bytes: Data) -> String { String(decoding: bytes, as: UTF8.self) }
        return switch operation {
        case .put(let put):
            "put \(text(put.key))=\(text(put.value))\(put.lease == 0 ? "" : " lease \(put.lease)")"
        case .deleteRange(let deletion):
            "delete \(text(deletion.key))..\(text(deletion.rangeEnd))"
        case .txn(let txn):
            "txn of \(txn.compare.count) compares, \(txn.success.count)/\(txn.failure.count) ops"
        case .range(let range):
            """
            \(range.serializable ? "serializable " : "")get \(text(range.key))..\
            \(text(range.rangeEnd))\(range.revision == 0 ? "" : " at \(range.revision)")
            """
        case .compact(let revision): "compact \(revision)"
        case .grant(let lease, let seconds): "grant \(lease) for \(seconds) s"
        case .keepAlive(let lease): "keep alive \(lease)"
        case .revoke(let lease): "revoke \(lease)"
        case .timeToLive(let lease): "time to live of \(lease)"
        case .leases: "list of leases"
        case .members: "list of members"
        case .hash(let revision): "hash at revision \(revision)"
        case .users(let change): "auth change \(change)"
        case .confirmedCommit(let lease, let txn):
            "confirmed commit of \(txn.success.count)/\(txn.failure.count) ops with lease \(lease)"
        case .will(let lease, let txn):
            txn == nil ? "confirm lease \(lease)" : "last will of lease \(lease)"
        }
    }
}

extension Etcdserverpb_TxnRequest {
    var isReadOnly: Bool {
        (success + failure).allSatisfy { operation in
            switch operation.request {
            case .requestRange, nil: true
            case .requestTxn(let nested): nested.isReadOnly
            case .requestPut, .requestDeleteRange: false
            }
        }
    }
}
