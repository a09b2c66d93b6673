import EtcdMessages
import EtcdWire
import Foundation
import KVCore

/// The permissions that requests need, given the keys currently attached to leases.
extension Model {
    typealias Need = UserModel.Need

    /// Returns the permissions that a client's entry needs, or nil for an internal entry.
    func needs(of envelope: Envelope) throws -> [Need]? {
        guard let direct = try directNeeds(of: envelope) else { return nil }
        guard clusterVersion >= ClusterVersionRecord.versionWithIndirectPermissions else {
            return direct
        }
        return try direct + envelope.puts.flatMap { needs(will: $0.lease) }
    }

    func directNeeds(of envelope: Envelope) throws -> [Need]? {
        guard envelope.origin.sequence != 0 else { return nil }
        let body = Data(envelope.body)
        // Such an entry is refused as not capable, whatever keys it has.
        if envelope.kind == .confirmedCommit || envelope.kind == .will,
            clusterVersion < ClusterVersionRecord.versionWithChangeHistory
        {
            return [.user]
        }
        switch envelope.kind {
        case .put: return needs(try Etcdserverpb_PutRequest(serializedBytes: body))
        case .deleteRange: return needs(try Etcdserverpb_DeleteRangeRequest(serializedBytes: body))
        case .txn: return needs(try Etcdserverpb_TxnRequest(serializedBytes: body))
        case .compact: return [.keys(.write, [0], [0])]
        case .leaseGrant: return [.user]
        case .leaseRevoke:
            let lease = try Etcdserverpb_LeaseRevokeRequest(serializedBytes: body).id
            return needs(.write, lease: lease) + needs(will: lease)
        case .confirmedCommit:
            let request = try Martletpb_ProvisionalRequest(serializedBytes: body)
            return needs(request.txn) + needs(.write, lease: request.lease)
                + needs(will: request.lease)
        case .will:
            let request = try Martletpb_WillRequest(serializedBytes: body)
            if !request.hasTxn,
                clusterVersion >= ClusterVersionRecord.versionWithIndirectPermissions
            {
                return needs(will: request.lease)
            }
            return needs(request.txn) + needs(.write, lease: request.lease)
                + needs(will: request.lease)
        case .alarm, .auth, .purge: return [.root]
        case .noop, .leaseCheckpoint, .leaseExpiry, .memberAttributes, .clusterVersion,
            .configuration, .memberReport, .historyExpiry:
            return nil
        }
    }

    /// Returns the permissions needed by a request that creates no log entry.
    func needs(of request: SimulatedRequest) -> [Need] {
        switch request.operation {
        case .range(let range): [.keys(.read, Array(range.key), Array(range.rangeEnd))]
        case .txn(let txn): needs(txn)
        case .keepAlive(let lease): needs(.write, lease: lease) + needs(will: lease)
        case .timeToLive(let lease): needs(.read, lease: lease)
        case .leases: leases.keys.flatMap { needs(.read, lease: $0) }
        case .members: [.user]
        case .hash: [.root]
        case .put, .deleteRange, .compact, .grant, .revoke, .users, .confirmedCommit, .will:
            preconditionFailure("the permissions of a write are derived from its entry")
        }
    }

    private func needs(_ access: Permission.Access, lease: Int64) -> [Need] {
        keys(ofLease: lease).map { .keys(access, $0, []) }
    }

    private func needs(_ put: Etcdserverpb_PutRequest) -> [Need] {
        let key = Array(put.key)
        return [.keys(.write, key, [])] + (put.prevKv ? [.keys(.read, key, [])] : [])
            + (put.lease == 0 ? [] : needs(.write, lease: put.lease))
    }

    private func needs(_ deletion: Etcdserverpb_DeleteRangeRequest) -> [Need] {
        let key = Array(deletion.key)
        let end = Array(deletion.rangeEnd)
        return [.keys(.write, key, end)] + (deletion.prevKv ? [.keys(.read, key, end)] : [])
    }

    func needs(_ txn: Etcdserverpb_TxnRequest) -> [Need] {
        txn.compare.map { .keys(.read, Array($0.key), Array($0.rangeEnd)) }
            + (txn.success + txn.failure).flatMap { operation -> [Need] in
                switch operation.request {
                case .requestRange(let range):
                    [.keys(.read, Array(range.key), Array(range.rangeEnd))]
                case .requestPut(let put): needs(put)
                case .requestDeleteRange(let deletion): needs(deletion)
                case .requestTxn(let nested): needs(nested)
                case nil: []
                }
            }
    }
}

extension Etcdserverpb_TxnRequest {
    /// The puts of both branches, in order.
    var puts: [Etcdserverpb_PutRequest] {
        (success + failure).flatMap { operation -> [Etcdserverpb_PutRequest] in
            switch operation.request {
            case .requestPut(let put): [put]
            case .requestTxn(let nested): nested.puts
            case .requestRange, .requestDeleteRange, nil: []
            }
        }
    }
}

extension Envelope {
    /// The puts in the entry, including those of a last will.
    var puts: [Etcdserverpb_PutRequest] {
        get throws {
            kind == .put
                ? [try Etcdserverpb_PutRequest(serializedBytes: Data(body))]
                : try transaction?.puts ?? []
        }
    }

    /// The user who sent the request, as recorded by the member that received it.
    var caller: Principal? {
        user.isEmpty && authRevision == 0
            ? nil : Principal(name: Array(user), authRevision: authRevision)
    }
}
