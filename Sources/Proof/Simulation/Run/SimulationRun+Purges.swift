import EtcdWire
import KVCore
import RaftCore
import Replica

/// Purges of the change history, by every kind of user. The model has no change history, so it
/// checks only the permission. The state hashes verify that all members purge the same records.
extension SimulationRun {
    func purgeHistory() {
        guard let member = faults.random.pick(runningMembers) else { return }
        let session: Int = faults.random.index(clients.sessions.count)
        let caller: Principal? =
            faults.random.chance(400) ? Clients.root : clients.sessions[session].principal
        let key: String = "k\(faults.random.index(scenario.work.keys))"
        let id: RequestID = clients.nextOperatorRequest()
        var body: [UInt8] = []
        WireWriter.appendString(1, key, to: &body)
        WireWriter.appendUInt64(SimulatedRequest.idField, id, to: &body)
        clients.purges[id] = .sent
        log("a client asks n\(member.id) to purge \(key) (request \(id))")
        deliver(
            .requests([
                ClientRequest(
                    id: id, kind: .extensionRequest(.purge), body: body, principal: caller)
            ]
            ),
            to: member)
    }

    func purgeCommitted(_ envelope: Envelope) throws(Violation) {
        guard let id = SimulatedRequest.id(inBody: envelope.body) else { return }
        guard clients.purges[id] == .sent else {
            throw Violation("Purges", "request \(id) committed twice")
        }
        clients.purges[id] = .committed(
            denial: clients.oracle.model.users.denial(of: [.root], by: envelope.caller))
    }

    func checkPurge(_ request: RequestID, _ result: Result<[UInt8], RequestFailure>)
        throws(Violation)
    {
        guard let state = clients.purges[request] else { return }
        switch result {
        case .success where state != .committed(denial: nil):
            throw Violation("Purges", "request \(request) succeeded, although it is \(state)")
        case .failure(let failure)
        where failure.error.isAuthError && state == .committed(denial: nil):
            throw Violation("Purges", "root's request \(request) was denied")
        case .success, .failure: break
        }
    }
}
