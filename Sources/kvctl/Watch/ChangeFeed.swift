import KVClient
import KVRollouts

/// The changes that `kvctl watch` prints or acts on. Reports interruptions on standard error.
struct ChangeFeed: Sendable {
    enum Origin {
        case initialState
        /// The watch's own events, in revision order.
        case history
        /// A comparison of two states.
        case difference
    }

    let client: KVClient
    let options: WatchOptions
    /// The rollout subscriber, with `--as`.
    let subscriber: Subscription?
    /// True for files and commands, which need the current values. Printed events must be complete
    /// instead, so a compaction or a rejection ends them.
    let keepsState: Bool

    private var updates: ConfigurationRange {
        if let subscriber { return .subscriber(subscriber.updates) }
        return .plain(
            FollowedRange(
                client, options, startsWithState: keepsState && options.startRevision == 0
            ) { (notice) throws(KVClientError) in try report(notice) })
    }

    /// Runs until the task is cancelled.
    func follow(_ take: (ChangeBatch, Origin) async -> Void) async throws(KVClientError) {
        var tracker = KeyTracker()
        var hasInitialState: Bool = false
        var isInterrupted: Bool = false
        for await update in updates.retryingRejections() {
            switch update {
            case .state(let pairs, let revision):
                if isInterrupted, hasInitialState { Output.note("kvctl: the watch resumed") }
                isInterrupted = false
                let batch: ChangeBatch = tracker.replace(with: pairs, revision: revision)
                if !keepsState { tracker = KeyTracker() }
                if !hasInitialState, options.startRevision == 0 {
                    hasInitialState = true
                    await take(batch, .initialState)
                } else if !batch.events.isEmpty {
                    await take(batch, .difference)
                }
            case .changes(let events, let revision):
                if keepsState { tracker.follow(events) }
                let batch = ChangeBatch(events: events, revision: revision)
                await take(batch, subscriber == nil ? .history : .difference)
            case .interrupted(let error):
                let hasStateToKeep: Bool = keepsState && hasInitialState
                guard error.isRetryable || hasStateToKeep else { throw error }
                isInterrupted = true
                Output.printError("\(error); retrying")
            case .resumed:
                isInterrupted = false
                if subscriber != nil { Output.note("kvctl: the watch resumed") }
            }
        }
    }

    private func report(_ notice: FollowedRange.Notice) throws(KVClientError) {
        switch notice {
        case .resumed(let endpoint): Output.note("kvctl: the watch resumed at \(endpoint)")
        case .progress(let revision):
            if options.progressNotifications, !keepsState {
                Output.note("progress notify: \(revision)")
            }
        case .compacted(let revision):
            guard keepsState else {
                throw KVClientError(
                    .refused(.outOfRange), cause: "the requested revision is compacted",
                    remedy: "read the current state, then watch with --rev \(revision) or later")
            }
            Output.note("kvctl: revision \(revision) is compacted; reading the state again")
        case .rebuilt(let error):
            let action: String =
                keepsState ? "reading the state again" : "printing its current keys"
            Output.note("kvctl: \(error.cause); \(action)")
        }
    }
}
