import EtcdWire
import KVCore
import MartletBounds
import MartletRaftCore

/// Watch streams: matched in the store's `WatchHub`, encoded in `WatchOutbox`, sent by the shell.
///
/// Invariant: a stream's requests take effect in order, also when one waits for a read round.
struct WatchManager: ~Copyable {
    private var hub: WatchHub
    private var outbox = WatchOutbox()
    private var watchersAreBehind = false
    private var held = HeldWatchRequests()
    private var progressDeadline: Microseconds
    private var clients: [WatchStreamID: ClientID] = [:]

    init(_ node: borrowing NodeState) {
        hub = WatchHub(revision: node.store.revision, limits: node.settings.workLimits.watches)
        progressDeadline = node.now + node.settings.watchProgressMicroseconds
    }

    var watcherCount: Int { hub.watcherCount }

    var unsyncedCount: Int { hub.unsyncedCount }

    func watcherCount(on stream: WatchStreamID) -> Int { hub.watcherCount(on: stream) }

    func isEnding(_ stream: WatchStreamID) -> Bool { outbox.isEnding(stream) }

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        if isCatchingUp { return min(progressDeadline, node.nextTurn) }
        return hub.needsSweep || hub.needsStep
            ? min(progressDeadline, node.now + Replica.backgroundStepMicroseconds)
            : progressDeadline
    }

    /// Whether the next turn has responses to send, or events to collect.
    var isCatchingUp: Bool { !outbox.isEmpty || mayCatchUp }

    /// Whether lagging watchers may catch up now. Waiting costs no memory, because their events
    /// stay in the history.
    private var mayCatchUp: Bool { watchersAreBehind && !outbox.isBacklogged && !hub.isBusy }

    /// While the memory budget is full, a stream gets only what fits into its client's share.
    @inline(__always)
    private func allowance(_ node: borrowing NodeState) -> WatchHub.Allowance? {
        guard node.queue.isMemoryFull else { return nil }
        let clients: RequestQueue.Clients = node.queue.clients
        let settings: SchedulingSettings = node.settings.scheduling
        return { clients.allowance(of: $0, settings) }
    }

    mutating func allowancesGrew() {
        hub.allowancesGrew()
        if hub.needsCatchUp { watchersAreBehind = true }
    }

    // MARK: - Streams

    mutating func open(_ stream: WatchStreamID, for client: ClientID) { clients[stream] = client }

    mutating func pause(_ stream: WatchStreamID) { hub.pause(stream: stream) }

    mutating func resume(_ stream: WatchStreamID) {
        hub.resume(stream: stream)
        watchersAreBehind = true
    }

    mutating func close(_ stream: WatchStreamID) {
        hub.closeStream(stream)
        _ = held.remove(stream)
        clients[stream] = nil
    }

    /// Runs on the timer rather than on each close, because a connection closes many streams at
    /// once.
    mutating func sweepClosedStreams() { hub.sweep() }

    /// Includes the streams whose first watch is waiting for a read round.
    private var streamIDs: [WatchStreamID] { Set(hub.streamIDs).union(held.streams).sorted() }

    /// Ends a stream so that its watches can resume at another member.
    mutating func dismiss(_ stream: WatchStreamID, _ error: EtcdError, _ node: borrowing NodeState)
    {
        hub.prepareResumption(
            of: stream, compactedRevision: node.store.compactedRevision, into: &outbox.deliveries)
        close(stream)
        outbox.end(stream, with: error)
    }

    mutating func dismissAll(_ error: EtcdError, _ node: borrowing NodeState) {
        for stream in streamIDs { dismiss(stream, error, node) }
    }

    /// Ends all streams at once. This member's history may differ from the others', so a progress
    /// notification could make a client skip events.
    mutating func failAll(_ error: EtcdError, _ node: inout NodeState) {
        for stream in streamIDs {
            hub.closeStream(stream)
            node.effects.append(.watchFailed(stream, error))
        }
        held = HeldWatchRequests()
    }

    mutating func accept(
        _ bytes: [UInt8], stream: WatchStreamID, by principal: Principal?, _ node: inout NodeState,
        _ reads: inout ReadPath, _ corruption: borrowing CorruptionGuard
    ) {
        guard !corruption.isAlarmed else {
            return node.effects.append(.watchFailed(stream, .corrupt))
        }
        guard node.restoreGate.mode == .open else {
            return node.effects.append(.watchFailed(stream, .noLeader))
        }
        guard !node.isBehind else { return dismiss(stream, .memberBehind, node) }
        if let failure = node.sizeFailure(of: bytes) {
            return node.effects.append(.watchFailed(stream, failure.error))
        }
        let request: WatchRequest
        do throws(WireError) {
            request = try WatchRequest(decoding: bytes[...])
        } catch {
            node.effects.append(.watchFailed(stream, .malformed(error)))
            return
        }
        if !held.contains(stream),
            execute(request, on: stream, by: principal, isCertain: !node.store.isAuthEnabled, node)
        {
            return
        }
        let isFirst: Bool = !held.contains(stream)
        guard held.append(bytes, on: stream, limit: node.settings.scheduling.maxHeldWatchBytes)
        else { return dismiss(stream, .tooManyRequests, node) }
        if isFirst { requestReadRound(for: stream, by: principal, node, &reads) }
    }

    private mutating func requestReadRound(
        for stream: WatchStreamID, by principal: Principal?, _ node: borrowing NodeState,
        _ reads: inout ReadPath
    ) {
        held.roundBegan(on: stream)
        reads.pending.add(watchOn: stream, by: principal, deadline: node.ownDeadline)
    }

    /// Executes a watch request. Returns false if it must wait, because only possibly stale state
    /// denies it.
    ///
    /// - Parameter isCertain: Whether this member's state is at least as new as the request.
    private mutating func execute(
        _ request: WatchRequest, on stream: WatchStreamID, by principal: Principal?,
        isCertain: Bool, _ node: borrowing NodeState
    ) -> Bool {
        switch request {
        case .create(let create):
            do throws(EtcdError) {
                try node.store.check(create, by: principal)
            } catch {
                if isCertain { rejectWatch(on: stream, error) }
                return isCertain
            }
            _ = hub.create(
                stream: stream, create, by: principal, client: clients[stream] ?? 0,
                store: node.store, into: &outbox.deliveries)
            watchersAreBehind = true
        case .cancel(let id): hub.cancel(stream: stream, watchID: id, into: &outbox.deliveries)
        case .progress: hub.progress(stream: stream, into: &outbox.deliveries)
        case .empty: break
        }
        return true
    }

    /// Continues a held stream. This member's state is now as new as the requests that arrived
    /// before the round, unless no leader was found in time. Clients match responses to requests by
    /// their order.
    mutating func roundEnded(
        on stream: WatchStreamID, by principal: Principal?, isConfirmed: Bool,
        _ node: borrowing NodeState, _ reads: inout ReadPath
    ) {
        // The stream may have been closed.
        guard let (messages, covered) = held.remove(stream) else { return }
        for (index, bytes) in messages.enumerated() {
            guard let request = try? WatchRequest(decoding: bytes[...]) else {
                preconditionFailure("a held watch request must be decodable")
            }
            let isCertain: Bool = isConfirmed && index < covered
            if execute(request, on: stream, by: principal, isCertain: isCertain, node) { continue }
            guard index >= covered else {
                rejectWatch(on: stream, .noLeader)
                continue
            }
            for rest in messages[index...] { _ = held.append(rest, on: stream, limit: .max) }
            return requestReadRound(for: stream, by: principal, node, &reads)
        }
    }

    private mutating func rejectWatch(on stream: WatchStreamID, _ error: EtcdError) {
        hub.reject(stream: stream, error.watchReason, into: &outbox.deliveries)
    }

    /// Cancels the watches whose users have lost read permission after an auth change.
    mutating func reviewPermissions(after change: AuthChange?, _ node: inout NodeState) {
        hub.cancelUnauthorized(by: node.store, after: change, into: &outbox.deliveries)
        noteWork(&node)
    }

    // MARK: - Events

    @inline(__always)
    mutating func entryApplied(_ node: inout NodeState) {
        if hub.watcherCount == 0 {
            hub.advance(to: node.store.revision)
        } else if node.store.revision > hub.revision {
            let earlier: Int = outbox.deliveries.count
            hub.publish(changesOf: node.store, allowance: allowance(node), into: &outbox.deliveries)
            node.budget.spend(outbox.deliveries.count - earlier, on: .apply)
            noteWork(&node)
        }
    }

    mutating func storeReplaced(_ node: inout NodeState) {
        hub.storeReplaced(by: node.store, into: &outbox.deliveries)
        noteWork(&node)
    }

    /// See `WatchHub.step`.
    mutating func step(_ node: inout NodeState) {
        guard hub.needsStep else { return }
        hub.step(store: node.store, allowance: allowance(node), into: &outbox.deliveries)
        noteWork(&node)
    }

    private mutating func noteWork(_ node: inout NodeState) {
        node.awaitsWatchers = hub.isBusy
        if hub.needsCatchUp { watchersAreBehind = true }
    }

    mutating func notifyProgress(_ node: borrowing NodeState) {
        guard node.now >= progressDeadline else { return }
        progressDeadline = node.now + node.settings.watchProgressMicroseconds
        hub.notifyProgress(into: &outbox.deliveries)
    }

    mutating func deliver(_ node: inout NodeState) {
        guard watchersAreBehind || !outbox.isEmpty, node.budget.allows(.watches) else { return }
        if mayCatchUp {
            watchersAreBehind =
                hub.catchUp(
                    store: node.store, maxBytes: node.budget.share * Work.bytesPerUnit,
                    allowance: allowance(node), into: &outbox.deliveries)
                == .more
            node.budget.spend(Work.of(keys: hub.scannedChanges), on: .watches)
            if watchersAreBehind { Bound.watchCatchUp.reached() }
        }
        guard !outbox.isEmpty else { return }
        outbox.sendSome(&node)
        if outbox.isEmpty { hub.deliveriesTaken() }
    }
}
