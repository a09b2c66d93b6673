import Bounds
import EtcdWire
import KVCore
import RaftCore

/// Watch streams: matched in the store's `WatchHub`, encoded in `WatchOutbox`, sent by the shell.
///
/// Invariant: a stream's requests take effect in order, also when one waits for a read round.
struct WatchManager: ~Copyable {
    private var hub: WatchHub
    private var outbox: WatchOutbox = WatchOutbox()
    private var watchersAreBehind = false
    /// What clients said on streams whose next watch this member's own state denied, that one first.
    private var heldWatchMessages: [WatchStreamID: [WatchRequest]] = [:]
    private var progressDeadline: Microseconds

    init(_ node: borrowing NodeState) {
        hub = WatchHub(revision: node.store.revision, portions: node.settings.portions.watches)
        progressDeadline = node.now + node.settings.watchProgressMicroseconds
    }

    var watcherCount: Int { hub.watcherCount }

    func nextDeadline(_ node: borrowing NodeState) -> Microseconds {
        watchersAreBehind || hub.needsSweep || hub.needsStep || !outbox.isEmpty
            ? min(progressDeadline, node.now + Replica.backgroundStepMicroseconds)
            : progressDeadline
    }

    // MARK: - Streams

    mutating func pause(_ stream: WatchStreamID) { hub.pause(stream: stream) }

    mutating func resume(_ stream: WatchStreamID) {
        hub.resume(stream: stream)
        watchersAreBehind = true
    }

    mutating func close(_ stream: WatchStreamID) {
        hub.closeStream(stream)
        heldWatchMessages[stream] = nil
    }

    /// Runs on the timer rather than on each close, because a connection closes many streams at once.
    mutating func sweepClosedStreams() { hub.sweep() }

    mutating func failAll(_ error: EtcdError, _ node: inout NodeState) {
        // Also those whose first watch waits for an answer.
        for stream in Set(hub.streamIDs).union(heldWatchMessages.keys).sorted() {
            hub.closeStream(stream)
            node.effects.append(.watchFailed(stream, error))
        }
        heldWatchMessages = [:]
    }

    mutating func accept(
        _ bytes: [UInt8], stream: WatchStreamID, by principal: Principal?, _ node: inout NodeState,
        _ reads: inout ReadPath, _ corruption: CorruptionGuard
    ) {
        guard !corruption.isAlarmed else {
            return node.effects.append(.watchFailed(stream, .corrupt))
        }
        guard node.restoreGate.mode == .open else {
            return node.effects.append(.watchFailed(stream, .noLeader))
        }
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
        if let count = heldWatchMessages[stream]?.count {
            guard count < node.settings.maxParkedRequests else {
                heldWatchMessages[stream] = nil
                return node.effects.append(.watchFailed(stream, .tooManyRequests))
            }
            heldWatchMessages[stream]?.append(request)
        } else {
            carryOut(
                request, on: stream, by: principal, isCertain: !node.store.isAuthEnabled, node,
                &reads)
        }
    }

    /// - Parameter isCertain: whether this member's state is no older than the request.
    private mutating func carryOut(
        _ request: WatchRequest, on stream: WatchStreamID, by principal: Principal?,
        isCertain: Bool, _ node: borrowing NodeState, _ reads: inout ReadPath
    ) {
        switch request {
        case .create(let create):
            do throws(EtcdError) {
                try node.store.check(create, by: principal)
            } catch {
                guard !isCertain else { return refuseWatch(on: stream, error) }
                heldWatchMessages[stream] = [request]
                return reads.pending.add(watchOn: stream, by: principal, deadline: node.ownDeadline)
            }
            _ = hub.create(
                stream: stream, create, by: principal, store: node.store, into: &outbox.deliveries)
            watchersAreBehind = true
        case .cancel(let id): hub.cancel(stream: stream, watchID: id, into: &outbox.deliveries)
        case .progress: hub.progress(stream: stream, into: &outbox.deliveries)
        case .empty: break
        }
    }

    /// Goes on with a stream whose first held message asks for a watch that this member's own state denied:
    /// by now that is as new as the message, unless no leader was found in time. Clients take answers in the
    /// order of their questions, so what came behind it has waited.
    mutating func roundEnded(
        on stream: WatchStreamID, by principal: Principal?, isConfirmed: Bool,
        _ node: borrowing NodeState, _ reads: inout ReadPath
    ) {
        // The stream may have been closed.
        guard let held = heldWatchMessages.removeValue(forKey: stream) else { return }
        if isConfirmed {
            carryOut(held[0], on: stream, by: principal, isCertain: true, node, &reads)
        } else {
            refuseWatch(on: stream, .noLeader)
        }
        for (index, request) in held.enumerated().dropFirst() {
            carryOut(request, on: stream, by: principal, isCertain: false, node, &reads)
            if heldWatchMessages[stream] != nil {
                heldWatchMessages[stream]! += held[(index + 1)...]
                return
            }
        }
    }

    private mutating func refuseWatch(on stream: WatchStreamID, _ error: EtcdError) {
        hub.refuse(stream: stream, error.watchReason, into: &outbox.deliveries)
    }

    /// Rights have changed: nobody goes on watching what they may not read any more.
    mutating func reviewPermissions(_ node: inout NodeState) {
        hub.endForbidden(by: node.store, into: &outbox.deliveries)
        noteWork(&node)
    }

    // MARK: - Events

    @inline(__always)
    mutating func entryApplied(_ node: inout NodeState) {
        if hub.watcherCount == 0 {
            hub.advance(to: node.store.revision)
        } else if node.store.revision > hub.revision {
            hub.publish(changesOf: node.store, into: &outbox.deliveries)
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
        hub.step(store: node.store, into: &outbox.deliveries)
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
        // Watchers that are behind wait in the history, which costs no memory.
        if watchersAreBehind, !outbox.isBacklogged, !hub.isBusy {
            watchersAreBehind =
                hub.catchUp(
                    store: node.store, maxBytes: node.settings.watchCatchUpBytes,
                    into: &outbox.deliveries)
                == .more
            if watchersAreBehind { Bound.watchCatchUp.reached() }
        }
        guard !outbox.isEmpty else { return }
        outbox.sendSome(&node)
        if outbox.isEmpty { hub.deliveriesTaken() }
    }
}
