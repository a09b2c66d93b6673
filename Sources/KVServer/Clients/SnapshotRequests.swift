import EtcdWire
import KVCore
import MartletHTTP2
import MartletReplica

/// Authorizes snapshot requests, and queues their downloads.
final class SnapshotRequests: RequestHandler {
    private let replica: ReplicaLoop
    private let downloads: SnapshotDownloads
    private let outbox: ClientOutbox
    private let audit: AccessAudit?

    init(
        replica: ReplicaLoop, downloads: SnapshotDownloads, outbox: ClientOutbox,
        audit: AccessAudit?
    ) {
        self.audit = audit
        self.replica = replica
        self.downloads = downloads
        self.outbox = outbox
    }

    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        defer { session.forget(stream) }
        let principal: Principal? = session.principal(on: stream)
        if let rejection = replica.authorizationError(of: principal, needsRoot: true) {
            return session.reject(stream, RequestFailure(rejection))
        }
        let download = SnapshotDownload(
            replica: replica, connection: session.connection, stream: stream, outbox: outbox,
            account: session.account, queue: downloads)
        if downloads.add(download) {
            guard replica.auth.isEnabled else { return }
            audit?.download(by: principal?.name ?? [], from: session.connection.remoteAddress)
            return
        }
        let detail: String =
            "\(SnapshotDownloads.maxWaiting) snapshot downloads are already queued; retry later"
        session.reject(stream, RequestFailure(.tooManyRequests, detail: detail))
    }
}
