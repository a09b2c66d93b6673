import EtcdMessages
import EtcdWire
import SwiftProtobuf

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Describes the permissions that a request needs. etcd's "permission denied" names neither the key
/// nor the permission, so the client derives both from the request.
enum RequiredPermissions {
    private static let maxListed: Int = 4
    private static let maxKeyBytes: Int = 200

    /// A phrase such as `write permission on key "a"`; nil if the request does not determine it.
    static func describe(_ method: RPCMethod, _ request: any Message) -> String? {
        switch request {
        case let request as Etcd.RangeRequest: describe("read", request.key, request.rangeEnd)
        case let request as Etcd.PutRequest: list(of: .with { $0.requestPut = request })
        case let request as Etcd.DeleteRangeRequest:
            list(of: .with { $0.requestDeleteRange = request })
        case let request as Etcd.TxnRequest: list(of: .with { $0.requestTxn = request })
        case let request as Martletpb_ProvisionalRequest: describe(method, request.txn)
        case let request as Martletpb_CheckValuesRequest:
            describe(method, KVTransaction(then: request.kvs.map { .put($0.key, "") }).request)
        case let request as Martletpb_HistoryRequest:
            describe("read", request.key, request.rangeEnd)
        case let request as V3electionpb_CampaignRequest:
            describe("readwrite", KVClient.candidates(Array(request.name)))
        case is Etcdserverpb_CompactionRequest: "write permission on all keys"
        case is Etcdserverpb_LeaseRevokeRequest, is Etcdserverpb_LeaseKeepAliveRequest:
            "write permission on all keys of the lease"
        case is Etcdserverpb_LeaseTimeToLiveRequest: "read permission on all keys of the lease"
        case is Etcdserverpb_LeaseLeasesRequest: "read permission on the keys of all leases"
        default: needsRoot(method) ? "the root role" : nil
        }
    }

    static func describe(_ access: String, _ range: KeyRange) -> String {
        describe(access, Data(range.start), Data(range.end))
    }

    private static func needsRoot(_ method: RPCMethod) -> Bool {
        method == .purge
            || ["Auth", "Cluster", "Maintenance"].contains {
                method.path.hasPrefix("/etcdserverpb.\($0)/")
            }
    }

    private static func list(of operation: Etcd.RequestOp) -> String {
        var seen: Set<String> = []
        let all: [String] = needs(of: operation).filter { seen.insert($0).inserted }
        let more: String = all.count > maxListed ? " and \(all.count - maxListed) more" : ""
        return all.prefix(maxListed).joined(separator: ", ") + more
    }

    private static func needs(of operation: Etcd.RequestOp) -> [String] {
        switch operation.request {
        case nil: []
        case .requestRange(let range): [describe("read", range.key, range.rangeEnd)]
        case .requestPut(let put):
            [describe(put.prevKv ? "readwrite" : "write", put.key, Data())]
                + needs(ofStatus: put.key)
                + (put.lease == 0 ? [] : ["write permission on all keys of the lease"])
        case .requestDeleteRange(let deletion):
            [describe(deletion.prevKv ? "readwrite" : "write", deletion.key, deletion.rangeEnd)]
        case .requestTxn(let txn):
            (txn.success + txn.failure).flatMap(needs(of:))
                + txn.compare.map { describe("read", $0.key, $0.rangeEnd) }
        }
    }

    /// A subscriber's status is a statement about its range.
    private static func needs(ofStatus key: Data) -> [String] {
        guard let status = StatusKey(ArraySlice(key)) else { return [] }
        return ["read permission on \(quoted(Data(status.labelWithoutReader)))"]
    }

    private static func describe(_ access: String, _ key: Data, _ end: Data) -> String {
        let keys: String =
            if end.isEmpty {
                "key \(quoted(key))"
            } else if end == Data([0]) {
                key == Data([0]) ? "all keys" : "all keys from \(quoted(key))"
            } else if end.elementsEqual(KeyRange.prefixEnd(Array(key))) {
                "prefix \(quoted(key))"
            } else {
                "range [\(quoted(key)), \(quoted(end)))"
            }
        return "\(access) permission on \(keys)"
    }

    private static func quoted(_ key: Data) -> String {
        let text = String(decoding: key.prefix(maxKeyBytes), as: UTF8.self)
        return (key.count > maxKeyBytes ? text + "…" : text).debugDescription
    }
}

extension KVClient {
    /// Adds the required permissions to a permission error. Returns any other error unchanged.
    func explain(_ error: KVClientError, needs: @autoclosure () -> String?) -> KVClientError {
        if error.isDenial, let remedy = configuration.loginRemedy {
            return KVClientError(
                error.kind, endpoint: error.endpoint, cause: error.cause, detail: error.detail,
                remedy: remedy)
        }
        guard error.matches(.permissionDenied), let needs = needs() else {
            return error
        }
        let user: String =
            pool.credentials.current.user.map { "user \($0.name.debugDescription)" } ?? "the user"
        return KVClientError(
            error.kind, endpoint: error.endpoint, cause: error.cause, detail: error.detail,
            remedy: "\(user) needs \(needs); ask an administrator to grant what is missing")
    }
}
