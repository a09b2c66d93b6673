import EtcdWire
import MartletHTTP2
import MartletReplica

/// Authorizes snapshot requests, and queues their downloads.
final class SnapshotRequests: RequestHandler {
    private let replica: ReplicaLoop
    private let downloads: SnapshotDownloads
    private let outbox: ClientOutbox

    init(replica: ReplicaLoop, downloads: SnapshotDownloads, outbox: ClientOutbox) {
        self.replica = replica
        self.downloads = downloads
        self.outbox = outbox
    }

    func received(
        _ message: [UInt8], isLast: Bool, on stream: StreamID, _ tag: StreamTag,
        of session: ClientSession
    ) {
        defer { session.forget(stream) }
        if let rejection = replica.authorizationError(
            of: session.principal(on: stream), needsRoot: true)
        {
            return session.reject(stream, RequestFailure(rejection))
        }
        let download = SnapshotDownload(
            replica: replica, connection: session.connection, stream: stream, outbox: outbox,
            account: session.account, queue: downloads)
        guard !downloads.add(download) else { return }
        let detail: String =
            "\(SnapshotDownloads.maxWaiting) snapshot downloads are already queued; retry later"
        session.reject(stream, RequestFailure(.tooManyRequests, detail: detail))
    }
}
