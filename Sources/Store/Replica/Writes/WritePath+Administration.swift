import EtcdWire
import KVCore

/// The writes beyond keys and leases: alarms, users and roles, and Martlet's extensions.
extension WritePath {
    /// Alarms are listed after a read round, and raised and disarmed through the log.
    mutating func acceptAlarm(
        _ request: ClientRequest, _ node: inout NodeState, _ reads: inout ReadPath,
        _ corruption: borrowing CorruptionGuard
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
        propose(.alarm, request.body[...], for: request, &node)
    }

    /// Proposes a change of users, roles or the authentication setting.
    mutating func acceptAuthChange(
        _ request: ClientRequest, _ node: inout NodeState
    ) {
        guard AuthEntry.decode(request.body[...]) != nil else {
            preconditionFailure("the shell must pass a valid auth entry")
        }
        propose(.auth, request.body[...], for: request, &node)
    }

    /// Proposes a confirmed commit or a last will. Martlet's other extensions are reads.
    mutating func acceptExtension(
        _ request: ClientRequest, _ call: ExtensionRequest, _ node: inout NodeState,
        _ reads: inout ReadPath
    ) throws(RequestFailure) {
        guard let kind = call.entry else {
            return reads.pending.add(request, .extensionRequest(call, body: request.body), node)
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
        _ request: ClientRequest, _ node: inout NodeState
    ) throws(RequestFailure) {
        let body = request.body[...]
        _ = try parse { () throws(WireError) in try PurgeRequest(decoding: body) }
        propose(.purge, body, for: request, &node)
    }
}
