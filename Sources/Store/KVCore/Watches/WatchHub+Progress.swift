/// Progress notifications. Clients use them as bookmarks, so none is sent while the hub is busy: a
/// synced watcher may then still lack events.
///
/// A bookmark must not move back either, because etcd's Go client resumes from the last one:
/// 1. A client receives revision 9, and resumes at 10 on a member that has applied only 4.
/// 2. That member reports progress at 4.
/// 3. After the next reconnection, the client resumes at 5 and receives 5 to 9 again.
extension WatchHub {
    /// Responds to a progress request if every watcher of the stream is synced and none is ahead of
    /// this member. Otherwise it drops the request, as etcd does.
    public mutating func progress(stream: UInt64, into deliveries: inout [WatchDelivery]) {
        guard let state = streams[stream], !state.watchers.isEmpty, state.unsyncedCount == 0,
            !state.hasWatcher(aheadOf: revision)
        else { return }
        guard !isBusy else {
            progressRequests.insert(stream)
            return
        }
        deliveries.append(
            WatchDelivery(
                stream: stream, watchID: WatchDelivery.noWatchID, revision: revision,
                kind: .progress))
    }

    /// Sends a progress notification to each synced watch that requested them and has received
    /// nothing since the last call. The owner calls this about every ten minutes, and `step`
    /// finishes the work.
    public mutating func notifyProgress(into deliveries: inout [WatchDelivery]) {
        guard !isNotifying else { return }
        isNotifying = true
        if review == nil || review?.selected != nil { watchers.rewind() }
        sendDueProgress(into: &deliveries)
    }

    /// Lets the quiet watches of a stream that is about to end resume at another member. They have
    /// missed nothing, but would ask for a compacted revision. Other watches get no notification,
    /// because their programs may not expect an empty response.
    ///
    /// It cannot wait while the hub is busy, so it reports the last revision that was published.
    public func prepareResumption(
        of stream: UInt64, compactedRevision: Int64, into deliveries: inout [WatchDelivery]
    ) {
        // After a snapshot, watchers that lack events count as synced until the review visits them.
        guard let state = streams[stream], review?.firstMissed == nil else { return }
        let resumable: Int64 = min(compactedRevision, publishedRevision)
        for watcher in state.ordered where watcher.isSynced && watcher.knownRevision < resumable {
            deliveries.append(
                WatchDelivery(
                    stream: stream, watchID: watcher.id, revision: publishedRevision,
                    kind: .progress))
        }
    }

    mutating func sendDueProgress(into deliveries: inout [WatchDelivery]) {
        guard !isBusy else { return }
        for stream in progressRequests.sorted() { progress(stream: stream, into: &deliveries) }
        progressRequests = []
        guard isNotifying else { return }
        for _ in 0..<limits.visits {
            guard let watcher = watchers.next() else { break }
            let isQuiet: Bool = !watcher.wasServed && !watcher.stream.isPaused
            if watcher.progressNotify, watcher.isSynced, isQuiet, !watcher.isAhead(of: revision) {
                deliver(.progress, to: watcher, into: &deliveries)
                watcher.knownRevision = revision
            }
            watcher.wasServed = false
        }
        isNotifying = !watchers.isVisited
    }
}
