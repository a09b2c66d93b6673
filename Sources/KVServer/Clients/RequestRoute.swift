import EtcdWire
import MartletHTTP2
import MartletReplica

/// The handler for an RPC method. Methods without a handler return UNIMPLEMENTED.
enum RequestRoute {
    /// Served by the replica, with one response per request. `RangeStream` splits it.
    case replica(ClientRequest.Kind)
    /// Served immediately from the member's local status.
    case local(LocalRequest)
    /// Authentication, and the management of users and roles.
    case auth
    /// Checked against the validation rules, off the event loop.
    case valueCheck
    case keepAlive
    case watch
    /// Locks and elections, served by a `CoordinationRequest`.
    case coordination
    case healthWatch
    case snapshot

    init?(_ method: RPCMethod) {
        switch method {
        case .range, .rangeStream: self = .replica(.range)
        case .put: self = .replica(.put)
        case .deleteRange: self = .replica(.deleteRange)
        case .txn: self = .replica(.txn)
        case .compact: self = .replica(.compact)
        case .leaseGrant: self = .replica(.leaseGrant)
        case .leaseRevoke: self = .replica(.leaseRevoke)
        case .leaseTimeToLive: self = .replica(.leaseTimeToLive)
        case .leaseLeases: self = .replica(.leaseLeases)
        case .leaseKeepAlive: self = .keepAlive
        case .memberList: self = .replica(.memberList)
        case .memberAdd: self = .replica(.member(.add))
        case .memberRemove: self = .replica(.member(.remove))
        case .memberUpdate: self = .replica(.member(.update))
        case .memberPromote: self = .replica(.member(.promote))
        case .moveLeader: self = .replica(.moveLeader)
        case .hashKV: self = .replica(.hashKV)
        case .watch: self = .watch
        case .status: self = .local(.status)
        case .hash: self = .local(.hash)
        case .defragment: self = .local(.defragment)
        case .alarm: self = .replica(.alarm)
        case .authEnable, .authDisable, .authStatus, .authenticate, .authUserAdd, .authUserGet,
            .authUserList,
            .authUserDelete, .authUserChangePassword, .authUserGrantRole, .authUserRevokeRole,
            .authRoleAdd, .authRoleGet, .authRoleList, .authRoleDelete, .authRoleGrantPermission,
            .authRoleRevokePermission:
            self = .auth
        case .history: self = .replica(.extensionRequest(.history))
        case .provisional: self = .replica(.extensionRequest(.confirmedCommit))
        case .will: self = .replica(.extensionRequest(.will))
        case .wills: self = .replica(.extensionRequest(.wills))
        case .changes: self = .replica(.extensionRequest(.changes))
        case .purge: self = .replica(.extensionRequest(.purge))
        case .checkValues: self = .valueCheck
        case .healthCheck: self = .local(.healthCheck)
        case .healthWatch: self = .healthWatch
        case .snapshot: self = .snapshot
        case .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign:
            self = .coordination
        case .downgrade:
            return nil
        }
    }
}

extension GRPCStatus {
    /// gRPC's status for a unary request that the client ends without sending a message.
    static let withoutMessage = GRPCStatus(.internal, "unexpected EOF")

    /// Returns gRPC's status for an unknown path.
    static func unknownMethod(path: String) -> GRPCStatus {
        let parts = path.split(separator: "/").map(String.init)
        guard parts.count == 2 else {
            return GRPCStatus(.unimplemented, "malformed method name: \"\(path)\"")
        }
        let isKnownService = RPCMethod.allCases.contains { $0.path.hasPrefix("/\(parts[0])/") }
        return GRPCStatus(
            .unimplemented,
            isKnownService
                ? "unknown method \(parts[1]) for service \(parts[0])"
                : "unknown service \(parts[0])")
    }

    /// Returns the status for an API method that this release does not implement.
    static func unimplemented(_ method: RPCMethod) -> GRPCStatus {
        let name = method.path.split(separator: "/").last.map(String.init) ?? ""
        return GRPCStatus(.unimplemented, "method \(name) not implemented")
    }
}
