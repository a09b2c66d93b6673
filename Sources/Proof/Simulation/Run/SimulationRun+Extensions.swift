import EtcdMessages
import EtcdWire
import Foundation
import KVCore
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// Purges and the reads of the API extensions, by every kind of user. The model has no change
/// history, so it checks only permissions and identities. The state hashes verify that members
/// purge alike.
extension SimulationRun {
    func readExtension() {
        guard let member = faults.random.pick(runningMembers),
            let session = faults.random.pick(clients.sessions),
            let kind = faults.random.pick([ExtensionRequest.history, .changes, .wills])
        else { return }
        var span: [UInt8] = []
        var body: [UInt8] = []
        WireWriter.appendString(1, "k\(faults.random.index(scenario.work.keys))", to: &span)
        if faults.random.chance(500) { WireWriter.appendString(2, "l", to: &span) }
        if kind == .history { body = span }
        if kind == .changes { WireWriter.appendBytes(1, span[...], to: &body) }
        let request = ClientRequest(
            id: clients.nextOperatorRequest(), kind: .extensionRequest(kind), body: body,
            principal: session.principal)
        clients.extensionReads[request.id] = Clients.ExtensionRead(
            kind: kind, caller: session.principal, usersFloor: clients.oracle.acknowledgedUsers)
        deliver(.requests([request]), to: member)
    }

    /// Checks that the caller may read every key that the response names.
    func checkExtensionRead(_ request: RequestID, _ result: Result<[UInt8], RequestFailure>)
        throws(Violation)
    {
        guard let read = clients.extensionReads.removeValue(forKey: request),
            case .success(let message) = result
        else { return }
        let keys: [Data]?
        if read.kind == .wills {
            keys = try? Martletpb_WillsResponse(serializedBytes: message).pending.flatMap(\.keys)
        } else {
            let changes: [Martletpb_KeptChange]? =
                read.kind == .history
                ? try? Martletpb_HistoryResponse(serializedBytes: message).changes
                : try? Martletpb_ChangesResponse(serializedBytes: message).changes
            for change in changes ?? [] { try checkIdentity(of: change) }
            keys = changes?.map(\.kv.key)
        }
        let needs: [UserModel.Need] = (keys ?? []).map { .keys(.read, Array($0), []) }
        if !needs.isEmpty { Check.extensionPermissions.decided() }
        guard keys != nil,
            clients.oracle.users.allowed(needs, to: read.caller, since: read.usersFloor)
        else {
            throw Violation("ExtensionPermissions", "\(read.kind) shows keys without permission")
        }
    }

    private func checkIdentity(of change: Martletpb_KeptChange) throws(Violation) {
        let revision: Int64 = change.kv.modRevision
        var expected = Martletpb_ChangeIdentity()
        if let identity = clients.oracle.model.identities[revision] {
            Check.changeIdentities.decided()
            expected.id = identity.id
            expected.after = identity.after
            expected.reverts = identity.reverts
            expected.finished = identity.isFinished
        }
        guard change.note.identity != expected else { return }
        throw Violation("ChangeIdentities", "revision \(revision) has the wrong identity")
    }

    func purgeHistory() {
        guard let member = faults.random.pick(runningMembers) else { return }
        if clients.oracle.model.users.isEnabled, faults.random.chance(300) {
            let purge: ClientRequest = purgeRequest(by: Self.administrator, to: member)
            return deliver(.requests(racingWithRevocation(purge)), to: member)
        }
        let session: Int = faults.random.index(clients.sessions.count)
        let caller: Principal? =
            faults.random.chance(400) ? Clients.root : clients.sessions[session].principal
        deliver(.requests([purgeRequest(by: caller, to: member)]), to: member)
    }

    private func purgeRequest(by caller: Principal?, to member: Member) -> ClientRequest {
        let key: String = "k\(faults.random.index(scenario.work.keys))"
        let id: RequestID = clients.nextOperatorRequest()
        var body: [UInt8] = []
        WireWriter.appendString(1, key, to: &body)
        WireWriter.appendUInt64(SimulatedRequest.idField, id, to: &body)
        clients.purges[id] = .sent
        log("a client asks n\(member.id) to purge \(key) (request \(id))")
        return ClientRequest(id: id, kind: .extensionRequest(.purge), body: body, principal: caller)
    }

    func purgeCommitted(_ envelope: Envelope, at index: LogIndex) throws(Violation) {
        guard let id = SimulatedRequest.id(inBody: envelope.body) else { return }
        guard clients.purges[id] == .sent else {
            throw Violation("Purges", "request \(id) committed twice")
        }
        clients.purges[id] = .committed(
            denial: clients.oracle.model.users.denial(of: [.root], by: envelope.caller))
        clients.purgeEntries[id] = Clients.PurgeEntry(
            index: index, revision: clients.oracle.model.revision, body: envelope.body)
    }

    /// Checks the newest purge that a member claims to have erased. A compaction must have reached it,
    /// and no file may have its entry, which is newer than any of its values.
    func checkErasure(of member: Member) {
        guard let process = member.process, member.isTrustworthy, !member.wasCorrupt else { return }
        let claim: MemberDetails.Erasure = process.replica.erasureProgress
        guard
            let purge = clients.succeededPurges.last(where: {
                $0.index <= claim.appliedIndex && $0.revision <= claim.revision
            }), purge.index != process.erasedPurge
        else { return }
        process.erasedPurge = purge.index
        Check.erasure.decided()
        let keeping: [String] = ((try? member.disk.list()) ?? []).filter { file in
            SnapshotName.index(file).map { $0 < purge.index }
                ?? ((try? member.disk.contents(of: file))?.firstRange(of: purge.body) != nil)
        }
        guard !keeping.isEmpty || clients.oracle.model.compacted < purge.revision else { return }
        report("Erasure", "\(member.id) has not erased the purge at \(purge.index): \(keeping)")
    }

    func checkPurge(_ request: RequestID, _ result: Result<[UInt8], RequestFailure>)
        throws(Violation)
    {
        guard let state = clients.purges[request] else { return }
        Check.purges.decided()
        switch result {
        case .success where state != .committed(denial: nil):
            throw Violation("Purges", "request \(request) succeeded, although it is \(state)")
        case .failure(let failure)
        where failure.error.isAuthError && state == .committed(denial: nil):
            throw Violation("Purges", "root's request \(request) was denied")
        case .success: clients.succeededPurges += [clients.purgeEntries[request]].compactMap { $0 }
        case .failure: break
        }
    }
}
