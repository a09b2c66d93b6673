import EtcdWire
import KVCore

/// The writes that need a minimum cluster version, because older releases cannot apply them.
extension WritePath {
    /// Alarms are listed after a read round, and raised and disarmed through the log.
    mutating func acceptAlarm(
        _ request: ClientRequest, _ node: inout NodeState, _ reads: inout ReadPath,
        _ corruption: borrowing CorruptionGuard, _ versionManager: borrowing ClusterVersionManager
    ) throws(RequestFailure) {
        let alarm: AlarmRequest
        do throws(EtcdError) {
            alarm = try AlarmRequest(decoding: request.body[...])
        } catch {
            throw RequestFailure(error)
        }
        if alarm.action == .get {
            return reads.acceptAlarmList(request, kind: alarm.kind, &node, corruption)
        }
        if node.store.versionRecord.clusterVersion == ClusterVersionRecord.firstVersion {
            guard alarm.action == .deactivate else {
                throw versionManager.failure(
                    needing: ClusterVersionRecord.versionWithReplicatedQuota,
                    "alarms need cluster version 2; upgrade and start all members", node)
            }
            var message: [UInt8] = []
            AlarmResponse.append(node.responseHeader, [], to: &message)
            return node.respond(request.id, message)
        }
        propose(.alarm, request.body[...], for: request, &node)
    }

    /// Proposes a change of users, roles or the authentication setting.
    mutating func acceptAuthChange(
        _ request: ClientRequest, _ node: inout NodeState,
        _ versionManager: inout ClusterVersionManager
    ) {
        guard AuthEntry.decode(request.body[...]) != nil else {
            preconditionFailure("the shell must pass a valid auth entry")
        }
        guard node.store.versionRecord.clusterVersion >= ClusterVersionRecord.versionWithUsers
        else {
            return versionManager.hold(
                request, untilVersion: ClusterVersionRecord.versionWithUsers,
                otherwise: """
                    users and roles need cluster version 3, but a member is down or runs an older \
                    release; upgrade and start all members
                    """, node)
        }
        propose(.auth, request.body[...], for: request, &node)
    }

    /// Proposes a confirmed commit or a last will. Martlet's other extensions are reads.
    mutating func acceptExtension(
        _ request: ClientRequest, _ call: ExtensionRequest, _ node: inout NodeState,
        _ reads: inout ReadPath, _ versionManager: inout ClusterVersionManager
    ) throws(RequestFailure) {
        guard let kind = call.entry else {
            return reads.pending.add(request, .extensionRequest(call, body: request.body), node)
        }
        guard node.store.supportsChangeHistory else {
            return versionManager.hold(
                request, untilVersion: ClusterVersionRecord.versionWithChangeHistory,
                otherwise: """
                    confirmed commits and last wills need cluster version 4, but a member is down \
                    or runs an older release; upgrade and start all members
                    """, node)
        }
        let body = request.body[...]
        let change = try parse { () throws(WireError) in try LeaseTransaction(decoding: body) }
        if let transaction = change.transaction {
            let limit = node.settings.maxTxnOperations
            try check { () throws(EtcdError) in
                try RequestValidation.checkOperations(transaction, maximumOperations: limit)
            }
        } else if call == .confirmedCommit {
            throw RequestFailure(.emptyKey)
        }
        guard let transaction = change.transaction, node.store.needsValidation(transaction) else {
            return propose(kind, body, for: request, &node)
        }
        try proposeChecked(kind, body, for: request, writing: transaction, &node)
    }

    mutating func acceptPurge(
        _ request: ClientRequest, _ node: inout NodeState,
        _ versionManager: inout ClusterVersionManager
    ) throws(RequestFailure) {
        let body = request.body[...]
        _ = try parse { () throws(WireError) in try PurgeRequest(decoding: body) }
        guard node.store.canPurge else {
            return versionManager.hold(
                request, untilVersion: ClusterVersionRecord.versionWithPurgeAndDocumentRules,
                otherwise: """
                    purging needs cluster version 6, but a member is down or runs an older release; \
                    upgrade and start all members
                    """, node)
        }
        propose(.purge, body, for: request, &node)
    }
}
