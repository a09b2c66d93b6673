// Made by Scripts/generate-fields.py from .proto files; change those, not this.
import EtcdWire

/// The messages of the API.
package enum MessageName: Int, CaseIterable, Sendable {
    case userAddOptions
    case user
    case permission
    case role
    case keyValue
    case event
    case changeIdentity
    case changeNote
    case keptChange
    case historyRequest
    case historyResponse
    case provisionalRequest
    case willRequest
    case willResponse
    case willsRequest
    case willEffect
    case pendingWill
    case endedWill
    case willsResponse
    case checkValuesRequest
    case valueFault
    case checkValuesResponse
    case keySpan
    case changesRequest
    case changesResponse
    case purgeRequest
    case purgeResponse
    case responseHeader
    case rangeRequest
    case rangeResponse
    case putRequest
    case putResponse
    case deleteRangeRequest
    case deleteRangeResponse
    case requestOp
    case responseOp
    case compare
    case txnRequest
    case txnResponse
    case compactionRequest
    case compactionResponse
    case hashRequest
    case hashKVRequest
    case hashKVResponse
    case hashResponse
    case snapshotRequest
    case snapshotResponse
    case watchRequest
    case watchCreateRequest
    case watchCancelRequest
    case watchProgressRequest
    case watchResponse
    case leaseGrantRequest
    case leaseGrantResponse
    case leaseRevokeRequest
    case leaseRevokeResponse
    case leaseCheckpoint
    case leaseCheckpointRequest
    case leaseCheckpointResponse
    case leaseKeepAliveRequest
    case leaseKeepAliveResponse
    case leaseTimeToLiveRequest
    case leaseTimeToLiveResponse
    case leaseLeasesRequest
    case leaseStatus
    case leaseLeasesResponse
    case member
    case memberAddRequest
    case memberAddResponse
    case memberRemoveRequest
    case memberRemoveResponse
    case memberUpdateRequest
    case memberUpdateResponse
    case memberListRequest
    case memberListResponse
    case memberPromoteRequest
    case memberPromoteResponse
    case defragmentRequest
    case defragmentResponse
    case moveLeaderRequest
    case moveLeaderResponse
    case alarmRequest
    case alarmMember
    case alarmResponse
    case downgradeRequest
    case downgradeResponse
    case downgradeVersionTestRequest
    case statusRequest
    case statusResponse
    case downgradeInfo
    case authEnableRequest
    case authDisableRequest
    case authStatusRequest
    case authenticateRequest
    case authUserAddRequest
    case authUserGetRequest
    case authUserDeleteRequest
    case authUserChangePasswordRequest
    case authUserGrantRoleRequest
    case authUserRevokeRoleRequest
    case authRoleAddRequest
    case authRoleGetRequest
    case authUserListRequest
    case authRoleListRequest
    case authRoleDeleteRequest
    case authRoleGrantPermissionRequest
    case authRoleRevokePermissionRequest
    case authEnableResponse
    case authDisableResponse
    case authStatusResponse
    case authenticateResponse
    case authUserAddResponse
    case authUserGetResponse
    case authUserDeleteResponse
    case authUserChangePasswordResponse
    case authUserGrantRoleResponse
    case authUserRevokeRoleResponse
    case authRoleAddResponse
    case authRoleGetResponse
    case authRoleListResponse
    case authUserListResponse
    case authRoleDeleteResponse
    case authRoleGrantPermissionResponse
    case authRoleRevokePermissionResponse
    case rangeStreamResponse
    case campaignRequest
    case campaignResponse
    case leaderKey
    case leaderRequest
    case leaderResponse
    case resignRequest
    case resignResponse
    case proclaimRequest
    case proclaimResponse
    case lockRequest
    case lockResponse
    case unlockRequest
    case unlockResponse
    case erasureStatus
    case peerStatus
    case unfencedMember
    case clientUsage
}

extension MessageShape {
    /// By `MessageName.rawValue`.
    static let all: [MessageShape] = makeAll()

    // This runs once, and optimizing it takes the compiler over a minute.
    @_optimize(none)
    private static func makeAll() -> [MessageShape] { [
        MessageShape("authpb.UserAddOptions", [
            FieldShape(1, "no_password", .bool),
        ]),
        MessageShape("authpb.User", [
            FieldShape(1, "name", .bytes),
            FieldShape(2, "password", .bytes),
            FieldShape(3, "roles", .string, .list),
            FieldShape(4, "options", .message(.userAddOptions)),
        ]),
        MessageShape("authpb.Permission", [
            FieldShape(1, "permType", .enumeration(["READ", "WRITE", "READWRITE"])),
            FieldShape(2, "key", .bytes),
            FieldShape(3, "range_end", .bytes),
        ]),
        MessageShape("authpb.Role", [
            FieldShape(1, "name", .bytes),
            FieldShape(2, "keyPermission", .message(.permission), .list),
        ]),
        MessageShape("mvccpb.KeyValue", [
            FieldShape(1, "key", .bytes),
            FieldShape(2, "create_revision", .int64),
            FieldShape(3, "mod_revision", .int64),
            FieldShape(4, "version", .int64),
            FieldShape(5, "value", .bytes),
            FieldShape(6, "lease", .int64),
        ]),
        MessageShape("mvccpb.Event", [
            FieldShape(1, "type", .enumeration(["PUT", "DELETE"])),
            FieldShape(2, "kv", .message(.keyValue)),
            FieldShape(3, "prev_kv", .message(.keyValue)),
        ]),
        MessageShape("martletpb.ChangeIdentity", [
            FieldShape(1, "id", .int64),
            FieldShape(2, "after", .int64),
            FieldShape(3, "reverts", .int64),
            FieldShape(4, "finished", .bool),
        ]),
        MessageShape("martletpb.ChangeNote", [
            FieldShape(1, "time", .int64),
            FieldShape(2, "user", .string),
            FieldShape(3, "address", .string),
            FieldShape(4, "reason", .string),
            FieldShape(5, "automatic", .bool),
            FieldShape(6, "identity", .message(.changeIdentity)),
        ]),
        MessageShape("martletpb.KeptChange", [
            FieldShape(1, "kv", .message(.keyValue)),
            FieldShape(2, "previous_revision", .int64),
            FieldShape(3, "note", .message(.changeNote)),
            FieldShape(4, "prev_kv", .message(.keyValue)),
        ]),
        MessageShape("martletpb.HistoryRequest", [
            FieldShape(1, "key", .bytes),
            FieldShape(2, "range_end", .bytes),
            FieldShape(3, "limit", .int64),
            FieldShape(4, "before_revision", .int64),
            FieldShape(5, "keys_only", .bool),
            FieldShape(6, "time", .int64),
        ]),
        MessageShape("martletpb.HistoryResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "changes", .message(.keptChange), .list),
            FieldShape(3, "more", .bool),
            FieldShape(4, "beginning", .int64),
            FieldShape(5, "revision_at_time", .int64),
            FieldShape(6, "truncated_revisions", .int64, .list),
        ]),
        MessageShape("martletpb.ProvisionalRequest", [
            FieldShape(1, "lease", .int64),
            FieldShape(2, "txn", .message(.txnRequest)),
        ]),
        MessageShape("martletpb.WillRequest", [
            FieldShape(1, "lease", .int64),
            FieldShape(2, "txn", .message(.txnRequest)),
        ]),
        MessageShape("martletpb.WillResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("martletpb.WillsRequest", [
            FieldShape(1, "lease", .int64),
        ]),
        MessageShape("martletpb.WillEffect", [
            FieldShape(1, "kind", .enumeration(["CREATE", "CHANGE", "DELETE"])),
            FieldShape(2, "key", .bytes),
            FieldShape(3, "range_end", .bytes),
            FieldShape(4, "conditional", .bool),
        ]),
        MessageShape("martletpb.PendingWill", [
            FieldShape(1, "lease", .int64),
            FieldShape(2, "note", .message(.changeNote)),
            FieldShape(3, "granted_ttl", .int64),
            FieldShape(4, "keys", .bytes, .list),
            FieldShape(5, "key_count", .int64),
            FieldShape(6, "runs_txn", .bool),
            FieldShape(7, "effects", .message(.willEffect), .list),
        ]),
        MessageShape("martletpb.EndedWill", [
            FieldShape(1, "lease", .int64),
            FieldShape(2, "note", .message(.changeNote)),
            FieldShape(3, "outcome", .enumeration(["CARRIED_OUT", "CANCELLED", "FAILED"])),
            FieldShape(4, "time", .int64),
            FieldShape(5, "revision", .int64),
            FieldShape(6, "restored_count", .int64),
            FieldShape(7, "left_keys", .bytes, .list),
            FieldShape(8, "left_count", .int64),
            FieldShape(9, "failure", .string),
        ]),
        MessageShape("martletpb.WillsResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "pending", .message(.pendingWill), .list),
            FieldShape(3, "ended", .message(.endedWill), .list),
        ]),
        MessageShape("martletpb.CheckValuesRequest", [
            FieldShape(1, "kvs", .message(.keyValue), .list),
        ]),
        MessageShape("martletpb.ValueFault", [
            FieldShape(1, "key", .bytes),
            FieldShape(2, "reason", .string),
        ]),
        MessageShape("martletpb.CheckValuesResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "faults", .message(.valueFault), .list),
            FieldShape(3, "checked", .int64),
        ]),
        MessageShape("martletpb.KeySpan", [
            FieldShape(1, "key", .bytes),
            FieldShape(2, "range_end", .bytes),
        ]),
        MessageShape("martletpb.ChangesRequest", [
            FieldShape(1, "ranges", .message(.keySpan), .list),
            FieldShape(2, "limit", .int64),
            FieldShape(3, "revision", .int64),
            FieldShape(4, "from_key", .bytes),
            FieldShape(5, "keys_only", .bool),
        ]),
        MessageShape("martletpb.ChangesResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "changes", .message(.keptChange), .list),
            FieldShape(3, "next_revision", .int64),
            FieldShape(4, "next_key", .bytes),
            FieldShape(5, "beginning", .int64),
            FieldShape(6, "truncated_revisions", .int64, .list),
        ]),
        MessageShape("martletpb.PurgeRequest", [
            FieldShape(1, "key", .bytes),
        ]),
        MessageShape("martletpb.PurgeResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "purged", .int64),
        ]),
        MessageShape("etcdserverpb.ResponseHeader", [
            FieldShape(1, "cluster_id", .uint64),
            FieldShape(2, "member_id", .uint64),
            FieldShape(3, "revision", .int64),
            FieldShape(4, "raft_term", .uint64),
        ]),
        MessageShape("etcdserverpb.RangeRequest", [
            FieldShape(1, "key", .bytes),
            FieldShape(2, "range_end", .bytes),
            FieldShape(3, "limit", .int64),
            FieldShape(4, "revision", .int64),
            FieldShape(5, "sort_order", .enumeration(["NONE", "ASCEND", "DESCEND"])),
            FieldShape(6, "sort_target", .enumeration(["KEY", "VERSION", "CREATE", "MOD", "VALUE"])),
            FieldShape(7, "serializable", .bool),
            FieldShape(8, "keys_only", .bool),
            FieldShape(9, "count_only", .bool),
            FieldShape(10, "min_mod_revision", .int64),
            FieldShape(11, "max_mod_revision", .int64),
            FieldShape(12, "min_create_revision", .int64),
            FieldShape(13, "max_create_revision", .int64),
        ]),
        MessageShape("etcdserverpb.RangeResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "kvs", .message(.keyValue), .list),
            FieldShape(3, "more", .bool),
            FieldShape(4, "count", .int64),
        ]),
        MessageShape("etcdserverpb.PutRequest", [
            FieldShape(1, "key", .bytes),
            FieldShape(2, "value", .bytes),
            FieldShape(3, "lease", .int64),
            FieldShape(4, "prev_kv", .bool),
            FieldShape(5, "ignore_value", .bool),
            FieldShape(6, "ignore_lease", .bool),
        ]),
        MessageShape("etcdserverpb.PutResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "prev_kv", .message(.keyValue)),
        ]),
        MessageShape("etcdserverpb.DeleteRangeRequest", [
            FieldShape(1, "key", .bytes),
            FieldShape(2, "range_end", .bytes),
            FieldShape(3, "prev_kv", .bool),
        ]),
        MessageShape("etcdserverpb.DeleteRangeResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "deleted", .int64),
            FieldShape(3, "prev_kvs", .message(.keyValue), .list),
        ]),
        MessageShape("etcdserverpb.RequestOp", [
            FieldShape(1, "request_range", .message(.rangeRequest), .choice),
            FieldShape(2, "request_put", .message(.putRequest), .choice),
            FieldShape(3, "request_delete_range", .message(.deleteRangeRequest), .choice),
            FieldShape(4, "request_txn", .message(.txnRequest), .choice),
        ]),
        MessageShape("etcdserverpb.ResponseOp", [
            FieldShape(1, "response_range", .message(.rangeResponse), .choice),
            FieldShape(2, "response_put", .message(.putResponse), .choice),
            FieldShape(3, "response_delete_range", .message(.deleteRangeResponse), .choice),
            FieldShape(4, "response_txn", .message(.txnResponse), .choice),
        ]),
        MessageShape("etcdserverpb.Compare", [
            FieldShape(1, "result", .enumeration(["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])),
            FieldShape(2, "target", .enumeration(["VERSION", "CREATE", "MOD", "VALUE", "LEASE"])),
            FieldShape(3, "key", .bytes),
            FieldShape(4, "version", .int64, .choice),
            FieldShape(5, "create_revision", .int64, .choice),
            FieldShape(6, "mod_revision", .int64, .choice),
            FieldShape(7, "value", .bytes, .choice),
            FieldShape(8, "lease", .int64, .choice),
            FieldShape(64, "range_end", .bytes),
        ]),
        MessageShape("etcdserverpb.TxnRequest", [
            FieldShape(1, "compare", .message(.compare), .list),
            FieldShape(2, "success", .message(.requestOp), .list),
            FieldShape(3, "failure", .message(.requestOp), .list),
        ]),
        MessageShape("etcdserverpb.TxnResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "succeeded", .bool),
            FieldShape(3, "responses", .message(.responseOp), .list),
        ]),
        MessageShape("etcdserverpb.CompactionRequest", [
            FieldShape(1, "revision", .int64),
            FieldShape(2, "physical", .bool),
        ]),
        MessageShape("etcdserverpb.CompactionResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.HashRequest", [
        ]),
        MessageShape("etcdserverpb.HashKVRequest", [
            FieldShape(1, "revision", .int64),
        ]),
        MessageShape("etcdserverpb.HashKVResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "hash", .uint32),
            FieldShape(3, "compact_revision", .int64),
            FieldShape(4, "hash_revision", .int64),
        ]),
        MessageShape("etcdserverpb.HashResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "hash", .uint32),
        ]),
        MessageShape("etcdserverpb.SnapshotRequest", [
        ]),
        MessageShape("etcdserverpb.SnapshotResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "remaining_bytes", .uint64),
            FieldShape(3, "blob", .bytes),
            FieldShape(4, "version", .string),
        ]),
        MessageShape("etcdserverpb.WatchRequest", [
            FieldShape(1, "create_request", .message(.watchCreateRequest), .choice),
            FieldShape(2, "cancel_request", .message(.watchCancelRequest), .choice),
            FieldShape(3, "progress_request", .message(.watchProgressRequest), .choice),
        ]),
        MessageShape("etcdserverpb.WatchCreateRequest", [
            FieldShape(1, "key", .bytes),
            FieldShape(2, "range_end", .bytes),
            FieldShape(3, "start_revision", .int64),
            FieldShape(4, "progress_notify", .bool),
            FieldShape(5, "filters", .enumeration(["NOPUT", "NODELETE"]), .list),
            FieldShape(6, "prev_kv", .bool),
            FieldShape(7, "watch_id", .int64),
            FieldShape(8, "fragment", .bool),
        ]),
        MessageShape("etcdserverpb.WatchCancelRequest", [
            FieldShape(1, "watch_id", .int64),
        ]),
        MessageShape("etcdserverpb.WatchProgressRequest", [
        ]),
        MessageShape("etcdserverpb.WatchResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "watch_id", .int64),
            FieldShape(3, "created", .bool),
            FieldShape(4, "canceled", .bool),
            FieldShape(5, "compact_revision", .int64),
            FieldShape(6, "cancel_reason", .string),
            FieldShape(7, "fragment", .bool),
            FieldShape(11, "events", .message(.event), .list),
        ]),
        MessageShape("etcdserverpb.LeaseGrantRequest", [
            FieldShape(1, "TTL", .int64),
            FieldShape(2, "ID", .int64),
        ]),
        MessageShape("etcdserverpb.LeaseGrantResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "ID", .int64),
            FieldShape(3, "TTL", .int64),
            FieldShape(4, "error", .string),
        ]),
        MessageShape("etcdserverpb.LeaseRevokeRequest", [
            FieldShape(1, "ID", .int64),
        ]),
        MessageShape("etcdserverpb.LeaseRevokeResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.LeaseCheckpoint", [
            FieldShape(1, "ID", .int64),
            FieldShape(2, "remaining_TTL", .int64),
        ]),
        MessageShape("etcdserverpb.LeaseCheckpointRequest", [
            FieldShape(1, "checkpoints", .message(.leaseCheckpoint), .list),
        ]),
        MessageShape("etcdserverpb.LeaseCheckpointResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.LeaseKeepAliveRequest", [
            FieldShape(1, "ID", .int64),
        ]),
        MessageShape("etcdserverpb.LeaseKeepAliveResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "ID", .int64),
            FieldShape(3, "TTL", .int64),
        ]),
        MessageShape("etcdserverpb.LeaseTimeToLiveRequest", [
            FieldShape(1, "ID", .int64),
            FieldShape(2, "keys", .bool),
        ]),
        MessageShape("etcdserverpb.LeaseTimeToLiveResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "ID", .int64),
            FieldShape(3, "TTL", .int64),
            FieldShape(4, "grantedTTL", .int64),
            FieldShape(5, "keys", .bytes, .list),
        ]),
        MessageShape("etcdserverpb.LeaseLeasesRequest", [
        ]),
        MessageShape("etcdserverpb.LeaseStatus", [
            FieldShape(1, "ID", .int64),
        ]),
        MessageShape("etcdserverpb.LeaseLeasesResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "leases", .message(.leaseStatus), .list),
        ]),
        MessageShape("etcdserverpb.Member", [
            FieldShape(1, "ID", .uint64),
            FieldShape(2, "name", .string),
            FieldShape(3, "peerURLs", .string, .list),
            FieldShape(4, "clientURLs", .string, .list),
            FieldShape(5, "isLearner", .bool),
        ]),
        MessageShape("etcdserverpb.MemberAddRequest", [
            FieldShape(1, "peerURLs", .string, .list),
            FieldShape(2, "isLearner", .bool),
        ]),
        MessageShape("etcdserverpb.MemberAddResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "member", .message(.member)),
            FieldShape(3, "members", .message(.member), .list),
        ]),
        MessageShape("etcdserverpb.MemberRemoveRequest", [
            FieldShape(1, "ID", .uint64),
        ]),
        MessageShape("etcdserverpb.MemberRemoveResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "members", .message(.member), .list),
        ]),
        MessageShape("etcdserverpb.MemberUpdateRequest", [
            FieldShape(1, "ID", .uint64),
            FieldShape(2, "peerURLs", .string, .list),
        ]),
        MessageShape("etcdserverpb.MemberUpdateResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "members", .message(.member), .list),
        ]),
        MessageShape("etcdserverpb.MemberListRequest", [
            FieldShape(1, "linearizable", .bool),
        ]),
        MessageShape("etcdserverpb.MemberListResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "members", .message(.member), .list),
        ]),
        MessageShape("etcdserverpb.MemberPromoteRequest", [
            FieldShape(1, "ID", .uint64),
        ]),
        MessageShape("etcdserverpb.MemberPromoteResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "members", .message(.member), .list),
        ]),
        MessageShape("etcdserverpb.DefragmentRequest", [
        ]),
        MessageShape("etcdserverpb.DefragmentResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.MoveLeaderRequest", [
            FieldShape(1, "targetID", .uint64),
        ]),
        MessageShape("etcdserverpb.MoveLeaderResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AlarmRequest", [
            FieldShape(1, "action", .enumeration(["GET", "ACTIVATE", "DEACTIVATE"])),
            FieldShape(2, "memberID", .uint64),
            FieldShape(3, "alarm", .enumeration(["NONE", "NOSPACE", "CORRUPT"])),
        ]),
        MessageShape("etcdserverpb.AlarmMember", [
            FieldShape(1, "memberID", .uint64),
            FieldShape(2, "alarm", .enumeration(["NONE", "NOSPACE", "CORRUPT"])),
        ]),
        MessageShape("etcdserverpb.AlarmResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "alarms", .message(.alarmMember), .list),
        ]),
        MessageShape("etcdserverpb.DowngradeRequest", [
            FieldShape(1, "action", .enumeration(["VALIDATE", "ENABLE", "CANCEL"])),
            FieldShape(2, "version", .string),
        ]),
        MessageShape("etcdserverpb.DowngradeResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "version", .string),
        ]),
        MessageShape("etcdserverpb.DowngradeVersionTestRequest", [
            FieldShape(1, "ver", .string),
        ]),
        MessageShape("etcdserverpb.StatusRequest", [
            FieldShape(1000, "clients", .bool),
        ]),
        MessageShape("etcdserverpb.StatusResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "version", .string),
            FieldShape(3, "dbSize", .int64),
            FieldShape(4, "leader", .uint64),
            FieldShape(5, "raftIndex", .uint64),
            FieldShape(6, "raftTerm", .uint64),
            FieldShape(7, "raftAppliedIndex", .uint64),
            FieldShape(8, "errors", .string, .list),
            FieldShape(9, "dbSizeInUse", .int64),
            FieldShape(10, "isLearner", .bool),
            FieldShape(11, "storageVersion", .string),
            FieldShape(12, "dbSizeQuota", .int64),
            FieldShape(13, "downgradeInfo", .message(.downgradeInfo)),
            FieldShape(1000, "martletVersion", .string),
            FieldShape(1001, "clockMicroseconds", .uint64),
            FieldShape(1002, "historyBytes", .uint64),
            FieldShape(1003, "leaseBytes", .uint64),
            FieldShape(1004, "syncMicroseconds", .uint64),
            FieldShape(1005, "openFiles", .uint64),
            FieldShape(1006, "openFileLimit", .uint64),
            FieldShape(1007, "clientFileLimit", .uint64),
            FieldShape(1008, "dataDirectory", .string),
            FieldShape(1009, "dataBytes", .uint64),
            FieldShape(1010, "freeDiskBytes", .uint64),
            FieldShape(1011, "keptBytes", .uint64),
            FieldShape(1012, "diskStalled", .bool),
            FieldShape(1013, "martletCommit", .string),
            FieldShape(1014, "clusterVersion", .uint64),
            FieldShape(1015, "clusterVersionLimit", .uint64),
            FieldShape(1016, "behind", .bool),
            FieldShape(1017, "dataDirectoryMissing", .bool),
            FieldShape(1018, "supervisor", .string),
            FieldShape(1021, "memoryLimitBytes", .uint64),
            FieldShape(1022, "memoryBudgetBytes", .uint64),
            FieldShape(1023, "clientMemoryLimitBytes", .uint64),
            FieldShape(1024, "clientMemoryBytes", .uint64),
            FieldShape(1040, "certificateNotAfter", .uint64),
            FieldShape(1041, "expiringCertificate", .string),
            FieldShape(1042, "peerCertificateProblem", .string),
            FieldShape(1050, "zone", .string),
            FieldShape(1051, "leaderPriority", .uint64, .optional),
            FieldShape(1052, "leaderHoldSeconds", .uint64),
            FieldShape(1053, "peers", .message(.peerStatus), .list),
            FieldShape(1054, "unfencedMembers", .message(.unfencedMember), .list),
            FieldShape(1055, "duplicateBootstrap", .string),
            FieldShape(1056, "restoreMinority", .string),
            FieldShape(1057, "unusableTLSFile", .string),
            FieldShape(1058, "dialedWithTLS", .bool),
            FieldShape(1060, "clients", .message(.clientUsage), .list),
            FieldShape(1061, "restoreAgeMicroseconds", .uint64),
            FieldShape(1062, "supersededClusterID", .uint64),
            FieldShape(1063, "sourceClusterID", .uint64),
            FieldShape(1064, "uptimeMicroseconds", .uint64),
            FieldShape(1065, "tokenKey", .string),
            FieldShape(1066, "storeID", .uint64),
            FieldShape(1067, "lastBackupSeconds", .uint64),
            FieldShape(1068, "unreachablePeers", .string, .list),
            FieldShape(1069, "plaintextListenURLs", .string, .list),
            FieldShape(1070, "acceptsAnyPeer", .bool),
            FieldShape(1071, "failingLogins", .string, .list),
            FieldShape(1072, "certificatesNameUsers", .bool),
            FieldShape(1073, "repairing", .bool),
            FieldShape(1074, "diskFull", .bool),
            FieldShape(1075, "dataDirectoryFailure", .string),
            FieldShape(1076, "auditLogFailure", .string),
            FieldShape(1077, "erasure", .message(.erasureStatus)),
        ]),
        MessageShape("etcdserverpb.DowngradeInfo", [
            FieldShape(1, "enabled", .bool),
            FieldShape(2, "targetVersion", .string),
        ]),
        MessageShape("etcdserverpb.AuthEnableRequest", [
        ]),
        MessageShape("etcdserverpb.AuthDisableRequest", [
        ]),
        MessageShape("etcdserverpb.AuthStatusRequest", [
        ]),
        MessageShape("etcdserverpb.AuthenticateRequest", [
            FieldShape(1, "name", .string),
            FieldShape(2, "password", .string),
        ]),
        MessageShape("etcdserverpb.AuthUserAddRequest", [
            FieldShape(1, "name", .string),
            FieldShape(2, "password", .string),
            FieldShape(3, "options", .message(.userAddOptions)),
            FieldShape(4, "hashedPassword", .string),
        ]),
        MessageShape("etcdserverpb.AuthUserGetRequest", [
            FieldShape(1, "name", .string),
        ]),
        MessageShape("etcdserverpb.AuthUserDeleteRequest", [
            FieldShape(1, "name", .string),
        ]),
        MessageShape("etcdserverpb.AuthUserChangePasswordRequest", [
            FieldShape(1, "name", .string),
            FieldShape(2, "password", .string),
            FieldShape(3, "hashedPassword", .string),
        ]),
        MessageShape("etcdserverpb.AuthUserGrantRoleRequest", [
            FieldShape(1, "user", .string),
            FieldShape(2, "role", .string),
        ]),
        MessageShape("etcdserverpb.AuthUserRevokeRoleRequest", [
            FieldShape(1, "name", .string),
            FieldShape(2, "role", .string),
        ]),
        MessageShape("etcdserverpb.AuthRoleAddRequest", [
            FieldShape(1, "name", .string),
        ]),
        MessageShape("etcdserverpb.AuthRoleGetRequest", [
            FieldShape(1, "role", .string),
        ]),
        MessageShape("etcdserverpb.AuthUserListRequest", [
        ]),
        MessageShape("etcdserverpb.AuthRoleListRequest", [
        ]),
        MessageShape("etcdserverpb.AuthRoleDeleteRequest", [
            FieldShape(1, "role", .string),
        ]),
        MessageShape("etcdserverpb.AuthRoleGrantPermissionRequest", [
            FieldShape(1, "name", .string),
            FieldShape(2, "perm", .message(.permission)),
        ]),
        MessageShape("etcdserverpb.AuthRoleRevokePermissionRequest", [
            FieldShape(1, "role", .string),
            FieldShape(2, "key", .bytes),
            FieldShape(3, "range_end", .bytes),
        ]),
        MessageShape("etcdserverpb.AuthEnableResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthDisableResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthStatusResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "enabled", .bool),
            FieldShape(3, "authRevision", .uint64),
        ]),
        MessageShape("etcdserverpb.AuthenticateResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "token", .string),
        ]),
        MessageShape("etcdserverpb.AuthUserAddResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthUserGetResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "roles", .string, .list),
        ]),
        MessageShape("etcdserverpb.AuthUserDeleteResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthUserChangePasswordResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthUserGrantRoleResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthUserRevokeRoleResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthRoleAddResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthRoleGetResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "perm", .message(.permission), .list),
        ]),
        MessageShape("etcdserverpb.AuthRoleListResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "roles", .string, .list),
        ]),
        MessageShape("etcdserverpb.AuthUserListResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "users", .string, .list),
        ]),
        MessageShape("etcdserverpb.AuthRoleDeleteResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthRoleGrantPermissionResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.AuthRoleRevokePermissionResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.RangeStreamResponse", [
            FieldShape(1, "range_response", .message(.rangeResponse)),
        ]),
        MessageShape("v3electionpb.CampaignRequest", [
            FieldShape(1, "name", .bytes),
            FieldShape(2, "lease", .int64),
            FieldShape(3, "value", .bytes),
        ]),
        MessageShape("v3electionpb.CampaignResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "leader", .message(.leaderKey)),
        ]),
        MessageShape("v3electionpb.LeaderKey", [
            FieldShape(1, "name", .bytes),
            FieldShape(2, "key", .bytes),
            FieldShape(3, "rev", .int64),
            FieldShape(4, "lease", .int64),
        ]),
        MessageShape("v3electionpb.LeaderRequest", [
            FieldShape(1, "name", .bytes),
        ]),
        MessageShape("v3electionpb.LeaderResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "kv", .message(.keyValue)),
        ]),
        MessageShape("v3electionpb.ResignRequest", [
            FieldShape(1, "leader", .message(.leaderKey)),
        ]),
        MessageShape("v3electionpb.ResignResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("v3electionpb.ProclaimRequest", [
            FieldShape(1, "leader", .message(.leaderKey)),
            FieldShape(2, "value", .bytes),
        ]),
        MessageShape("v3electionpb.ProclaimResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("v3lockpb.LockRequest", [
            FieldShape(1, "name", .bytes),
            FieldShape(2, "lease", .int64),
        ]),
        MessageShape("v3lockpb.LockResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
            FieldShape(2, "key", .bytes),
        ]),
        MessageShape("v3lockpb.UnlockRequest", [
            FieldShape(1, "key", .bytes),
        ]),
        MessageShape("v3lockpb.UnlockResponse", [
            FieldShape(1, "header", .message(.responseHeader)),
        ]),
        MessageShape("etcdserverpb.ErasureStatus", [
            FieldShape(1, "appliedIndex", .uint64),
            FieldShape(2, "revision", .int64),
            FieldShape(3, "diskFull", .bool),
            FieldShape(4, "keepsYieldedFiles", .bool),
        ]),
        MessageShape("etcdserverpb.PeerStatus", [
            FieldShape(1, "ID", .uint64),
            FieldShape(2, "zone", .string),
            FieldShape(3, "leaderPriority", .uint64, .optional),
            FieldShape(4, "roundTripMicroseconds", .uint64),
            FieldShape(5, "lagEntries", .uint64, .optional),
            FieldShape(6, "lagMicroseconds", .uint64, .optional),
            FieldShape(7, "heardByLeader", .bool, .optional),
            FieldShape(8, "voter", .bool),
            FieldShape(9, "erasure", .message(.erasureStatus)),
        ]),
        MessageShape("etcdserverpb.UnfencedMember", [
            FieldShape(1, "name", .string),
            FieldShape(2, "peerURL", .string),
            FieldShape(3, "reason", .string),
        ]),
        MessageShape("etcdserverpb.ClientUsage", [
            FieldShape(1, "address", .string),
            FieldShape(2, "user", .string),
            FieldShape(3, "connections", .uint64),
            FieldShape(4, "requests", .uint64),
            FieldShape(5, "receivedBytes", .uint64),
            FieldShape(6, "sentBytes", .uint64),
            FieldShape(7, "watches", .uint64),
            FieldShape(8, "leases", .uint64),
            FieldShape(9, "memoryBytes", .uint64),
        ]),
    ] }
}

extension RPCMethod {
    /// What each method takes and answers, by its path.
    static let messages: [String: (MessageName, MessageName)] = [
        "/martletpb.Memory/History": (.historyRequest, .historyResponse),
        "/martletpb.Memory/Provisional": (.provisionalRequest, .txnResponse),
        "/martletpb.Memory/Will": (.willRequest, .willResponse),
        "/martletpb.Memory/Wills": (.willsRequest, .willsResponse),
        "/martletpb.Memory/CheckValues": (.checkValuesRequest, .checkValuesResponse),
        "/martletpb.Memory/Changes": (.changesRequest, .changesResponse),
        "/martletpb.Memory/Purge": (.purgeRequest, .purgeResponse),
        "/etcdserverpb.KV/Range": (.rangeRequest, .rangeResponse),
        "/etcdserverpb.KV/RangeStream": (.rangeRequest, .rangeStreamResponse),
        "/etcdserverpb.KV/Put": (.putRequest, .putResponse),
        "/etcdserverpb.KV/DeleteRange": (.deleteRangeRequest, .deleteRangeResponse),
        "/etcdserverpb.KV/Txn": (.txnRequest, .txnResponse),
        "/etcdserverpb.KV/Compact": (.compactionRequest, .compactionResponse),
        "/etcdserverpb.Watch/Watch": (.watchRequest, .watchResponse),
        "/etcdserverpb.Lease/LeaseGrant": (.leaseGrantRequest, .leaseGrantResponse),
        "/etcdserverpb.Lease/LeaseRevoke": (.leaseRevokeRequest, .leaseRevokeResponse),
        "/etcdserverpb.Lease/LeaseKeepAlive": (.leaseKeepAliveRequest, .leaseKeepAliveResponse),
        "/etcdserverpb.Lease/LeaseTimeToLive": (.leaseTimeToLiveRequest, .leaseTimeToLiveResponse),
        "/etcdserverpb.Lease/LeaseLeases": (.leaseLeasesRequest, .leaseLeasesResponse),
        "/etcdserverpb.Cluster/MemberAdd": (.memberAddRequest, .memberAddResponse),
        "/etcdserverpb.Cluster/MemberRemove": (.memberRemoveRequest, .memberRemoveResponse),
        "/etcdserverpb.Cluster/MemberUpdate": (.memberUpdateRequest, .memberUpdateResponse),
        "/etcdserverpb.Cluster/MemberList": (.memberListRequest, .memberListResponse),
        "/etcdserverpb.Cluster/MemberPromote": (.memberPromoteRequest, .memberPromoteResponse),
        "/etcdserverpb.Maintenance/Alarm": (.alarmRequest, .alarmResponse),
        "/etcdserverpb.Maintenance/Status": (.statusRequest, .statusResponse),
        "/etcdserverpb.Maintenance/Defragment": (.defragmentRequest, .defragmentResponse),
        "/etcdserverpb.Maintenance/Hash": (.hashRequest, .hashResponse),
        "/etcdserverpb.Maintenance/HashKV": (.hashKVRequest, .hashKVResponse),
        "/etcdserverpb.Maintenance/Snapshot": (.snapshotRequest, .snapshotResponse),
        "/etcdserverpb.Maintenance/MoveLeader": (.moveLeaderRequest, .moveLeaderResponse),
        "/etcdserverpb.Maintenance/Downgrade": (.downgradeRequest, .downgradeResponse),
        "/etcdserverpb.Auth/AuthEnable": (.authEnableRequest, .authEnableResponse),
        "/etcdserverpb.Auth/AuthDisable": (.authDisableRequest, .authDisableResponse),
        "/etcdserverpb.Auth/AuthStatus": (.authStatusRequest, .authStatusResponse),
        "/etcdserverpb.Auth/Authenticate": (.authenticateRequest, .authenticateResponse),
        "/etcdserverpb.Auth/UserAdd": (.authUserAddRequest, .authUserAddResponse),
        "/etcdserverpb.Auth/UserGet": (.authUserGetRequest, .authUserGetResponse),
        "/etcdserverpb.Auth/UserList": (.authUserListRequest, .authUserListResponse),
        "/etcdserverpb.Auth/UserDelete": (.authUserDeleteRequest, .authUserDeleteResponse),
        "/etcdserverpb.Auth/UserChangePassword": (.authUserChangePasswordRequest, .authUserChangePasswordResponse),
        "/etcdserverpb.Auth/UserGrantRole": (.authUserGrantRoleRequest, .authUserGrantRoleResponse),
        "/etcdserverpb.Auth/UserRevokeRole": (.authUserRevokeRoleRequest, .authUserRevokeRoleResponse),
        "/etcdserverpb.Auth/RoleAdd": (.authRoleAddRequest, .authRoleAddResponse),
        "/etcdserverpb.Auth/RoleGet": (.authRoleGetRequest, .authRoleGetResponse),
        "/etcdserverpb.Auth/RoleList": (.authRoleListRequest, .authRoleListResponse),
        "/etcdserverpb.Auth/RoleDelete": (.authRoleDeleteRequest, .authRoleDeleteResponse),
        "/etcdserverpb.Auth/RoleGrantPermission": (.authRoleGrantPermissionRequest, .authRoleGrantPermissionResponse),
        "/etcdserverpb.Auth/RoleRevokePermission": (.authRoleRevokePermissionRequest, .authRoleRevokePermissionResponse),
        "/v3electionpb.Election/Campaign": (.campaignRequest, .campaignResponse),
        "/v3electionpb.Election/Proclaim": (.proclaimRequest, .proclaimResponse),
        "/v3electionpb.Election/Leader": (.leaderRequest, .leaderResponse),
        "/v3electionpb.Election/Observe": (.leaderRequest, .leaderResponse),
        "/v3electionpb.Election/Resign": (.resignRequest, .resignResponse),
        "/v3lockpb.Lock/Lock": (.lockRequest, .lockResponse),
        "/v3lockpb.Lock/Unlock": (.unlockRequest, .unlockResponse),
    ]
}
