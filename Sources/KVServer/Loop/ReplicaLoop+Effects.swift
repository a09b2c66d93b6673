import EtcdWire
import KVCore
import MartletDurableLog
import MartletReplica
import NIOCore

/// Executes the replica's effects: responses, messages to peers, and work on other threads.
extension ReplicaLoop {
    func executeEffects() {
        while !effects.isEmpty {
            swap(&effects, &spareEffects)
            for effect in spareEffects { execute(effect) }
            spareEffects.removeAll(keepingCapacity: true)
        }
        // Send to peers first, because they still have to write. Then start the local disk, and
        // respond to clients last.
        peers.flush()
        if !diskOperations.isEmpty {
            for operation in diskOperations { perform(operation) }
            diskOperations.removeAll(keepingCapacity: true)
        }
        outlets?.turnEnded()
        audit?.flushIfDue()
        logWriter.updateModificationTimeAhead()
    }

    func execute(_ effect: ReplicaEffect) {
        switch effect {
        case .respond(let answers):
            for response in answers {
                guard let call = removePending(response.request) else { continue }
                call.caller.didRespond(
                    call.tag, response.message, call.context(response.wait))
            }
        case .readRange(let request, let range, let view):
            guard let caller = pendingRequests[request]?.caller as? any RangeStreamingCaller else {
                return readOffLoop(range, on: view, for: request)
            }
            guard let call = removePending(request) else { return }
            caller.didRespond(
                call.tag,
                with: PendingRange(
                    request: request, range: range, view: view,
                    timeoutMicroseconds: call.timeoutMicroseconds),
                call.context())
        case .fail(let request, let failure):
            guard let call = removePending(request) else { return }
            call.caller.didFail(call.tag, failure, call.context())
        case .sendPeer(let peer, let frame): peers.send(frame, to: peer)
        case .peerTooOld(let peer): peers.tooOld(peer)
        case .peerFault(let peer, let fault): peers.fault(fault, of: peer)
        case .disk(let operation): diskOperations.append(operation)
        case .watchResponse(let stream, let message): watchers[stream]?.watched(message)
        case .watchFailed(let stream, let error):
            let watcher = watchers[stream]
            closeWatch(stream)
            watcher?.watchFailed(RequestFailure(error, detail: lagReason ?? ""))
        case .corruptionAlarmChanged(let reason):
            logger.corruptionAlarmChanged(reason)
        case .writeSnapshot(let job): write(job)
        case .runStoreJob(let job):
            storeThread.submit { _ in
                guard let event = job.run() else { return }
                self.loop.execute { self.submit(event) }
            }
        case .sendSnapshot(let peer, let file, let term):
            peers.sendSnapshot(file, term: term, to: peer)
        case .cancelSnapshot(let peer): peers.cancelSnapshot(to: peer)
        case .repairing(let error): logger.repairing(error)
        case .repaired: logger.repaired()
        case .leaderChanged(let leader, let term):
            logger.leaderChanged(leader, term: term)
            peers.store.leaderChanged(to: leader)
            outlets?.leaderChanged(leader)
        case .transferringToPreferred(let target):
            logger.transferring(to: target)
        case .validate(let request): validate(request)
        case .revalidate(var request):
            // The current validation rules have been loaded by now.
            guard let call = pendingRequests[request.id] else { return }
            request.client = call.account?.id ?? 0
            submit(request)
        case .diskStalled(let isStalled):
            logger.diskStalled(isStalled)
        case .behindChanged(let reason):
            lagReason = reason
            logger.behindChanged(reason)
        case .membersChanged:
            peers.membersChanged(status)
        case .compacting(let compaction): logger.compacting(compaction)
        case .diskSpaceChanged(let shortage): logger.diskSpaceChanged(shortage)
        case .audit(let entries): audit?.add(entries)
        case .stop(let failure):
            if case .staleDirectory = failure { foundStaleDirectory() }
            stop(failure)
        }
    }

    /// Reads a large range off the loop for one of the server's own requests. These may visit many
    /// keys but return few, as for a long lock queue.
    private func readOffLoop(_ range: LargeResponse, on view: StoreView, for request: RequestID) {
        guard pendingRequests[request] != nil else { return }
        storeThread.submit { _ in
            let result = Result { () throws(EtcdError) in try range.encodeAll(on: view) }
            self.loop.execute {
                guard let call = self.removePending(request) else { return }
                switch result {
                case .success(let message):
                    call.caller.didRespond(call.tag, message, call.context())
                case .failure(let error):
                    call.caller.didFail(call.tag, RequestFailure(error), call.context())
                }
                self.outlets?.turnEnded()
            }
        }
    }

    private func perform(_ operation: DiskOperation) {
        switch operation.lane {
        case .log: logWriter.perform(operation)
        case .background: perform(operation, on: backgroundDisk)
        case .bulk: perform(operation, on: snapshotDisk)
        }
    }

    private func perform(_ operation: DiskOperation, on thread: DiskThread) {
        thread.submit { disk in
            let completion = operation.perform(on: &disk)
            self.loop.execute { self.submit(.diskCompleted(completion)) }
        }
    }

    private func write(_ job: SnapshotJob) {
        logger.snapshotStarted(job)
        snapshotDisk.submit { disk in
            let outcome = job.run(on: &disk)
            self.loop.execute {
                self.logger.snapshotEnded(outcome)
                self.submit(.snapshotWritten(outcome))
            }
        }
    }

    /// Runs slow disk work on the snapshot thread.
    func inBackground(_ work: @escaping DiskThread.Work) { snapshotDisk.submit(work) }
}
