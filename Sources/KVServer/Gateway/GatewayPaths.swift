import EtcdWire

extension RPCMethod {
    /// The method's path under `/v3/`; nil if the gateway does not serve it, as in etcd.
    var gatewayPath: String? {
        switch self {
        case .range: "kv/range"
        case .put: "kv/put"
        case .deleteRange: "kv/deleterange"
        case .txn: "kv/txn"
        case .compact: "kv/compaction"
        case .watch: "watch"
        case .leaseGrant: "lease/grant"
        case .leaseRevoke: "lease/revoke"
        case .leaseKeepAlive: "lease/keepalive"
        case .leaseTimeToLive: "lease/timetolive"
        case .leaseLeases: "lease/leases"
        case .memberAdd: "cluster/member/add"
        case .memberRemove: "cluster/member/remove"
        case .memberUpdate: "cluster/member/update"
        case .memberList: "cluster/member/list"
        case .memberPromote: "cluster/member/promote"
        case .alarm: "maintenance/alarm"
        case .status: "maintenance/status"
        case .defragment: "maintenance/defragment"
        case .hash: "maintenance/hash"
        case .hashKV: "maintenance/hashkv"
        case .snapshot: "maintenance/snapshot"
        case .moveLeader: "maintenance/transfer-leadership"
        case .downgrade: "maintenance/downgrade"
        case .authEnable: "auth/enable"
        case .authDisable: "auth/disable"
        case .authStatus: "auth/status"
        case .authenticate: "auth/authenticate"
        case .authUserAdd: "auth/user/add"
        case .authUserGet: "auth/user/get"
        case .authUserList: "auth/user/list"
        case .authUserDelete: "auth/user/delete"
        case .authUserChangePassword: "auth/user/changepw"
        case .authUserGrantRole: "auth/user/grant"
        case .authUserRevokeRole: "auth/user/revoke"
        case .authRoleAdd: "auth/role/add"
        case .authRoleGet: "auth/role/get"
        case .authRoleList: "auth/role/list"
        case .authRoleDelete: "auth/role/delete"
        case .authRoleGrantPermission: "auth/role/grant"
        case .authRoleRevokePermission: "auth/role/revoke"
        case .lock: "lock/lock"
        case .unlock: "lock/unlock"
        case .campaign: "election/campaign"
        case .proclaim: "election/proclaim"
        case .leader: "election/leader"
        case .observe: "election/observe"
        case .resign: "election/resign"
        case .history: "memory/history"
        case .provisional: "memory/provisional"
        case .will: "memory/will"
        case .wills: "memory/wills"
        case .checkValues: "memory/checkvalues"
        case .changes: "memory/changes"
        case .purge: "memory/purge"
        case .rangeStream, .healthCheck, .healthWatch: nil
        }
    }

    /// An alternative path that older clients use.
    var legacyGatewayPath: String? {
        switch self {
        case .leaseRevoke, .leaseTimeToLive, .leaseLeases: gatewayPath.map { "kv/\($0)" }
        default: nil
        }
    }
}
