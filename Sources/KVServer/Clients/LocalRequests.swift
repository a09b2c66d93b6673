import EtcdBackup
import EtcdWire
import KVCore
import MartletHTTP2

/// Serves one kind of `LocalRequest`.
final class LocalRequests: RequestHandler {
    private let call: LocalRequest
    private let details: StatusDetails
    private let outbox: ClientOutbox

    init(_ call: LocalRequest, details: StatusDetails, outbox: ClientOutbox) {
        self.call = call
        self.details = details
        self.outbox = outbox
    }

    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        defer { session.forget(stream) }
        do throws(EtcdError) {
            let principal: Principal? = session.principal(on: stream)
            let wantsClients: Bool = call == .status && MemberDetails.asksForClients(message[...])
            let confirmsBackup: Bool = call == .status && BackupConfirmation.isMarked(message)
            if let needsRoot = wantsClients || confirmsBackup ? true : call.needsRoot,
                let rejection = details.replica.authorizationError(
                    of: principal, needsRoot: needsRoot)
            {
                throw rejection
            }
            if confirmsBackup { details.host.lastBackup.confirm() }
            if call == .defragment { details.replica.defragment() }
            let response: [UInt8] = try call.response(
                message, from: details.replica.status,
                details: details.report(for: principal, withClients: wantsClients))
            outbox.requestObserver.ended(tag.method, .ok, stream, on: session.connection)
            session.connection.sendUnary(stream, response)
        } catch {
            session.finish(stream, GRPCStatus(error))
        }
    }

    /// This has no effect if the response was already sent.
    func ended(_ stream: StreamID, _ tag: StreamTag, of session: ClientSession) {
        session.finish(stream, .withoutMessage)
    }
}

/// Sends the health status once, because it does not change while the connection is open.
final class HealthWatches: RequestHandler {
    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        do throws(EtcdError) {
            let isKnown: Bool = try HealthStatus.isKnown(service: message)
            let health: HealthStatus = isKnown ? .serving : .serviceUnknown
            session.connection.sendMessage(stream, health.message)
        } catch {
            session.finish(stream, GRPCStatus(error))
        }
    }
}
