import EtcdWire
import KVCore
import MartletRaftCore

/// Applies committed entries and received snapshots to the store, and notifies the components.
extension Replica {
    /// - Parameter keyLimit: The key count above which an entry is applied in the background, or
    ///   nil for the configured limit.
    mutating func apply(through index: LogIndex, keyLimit: Int? = nil) {
        // Use a local, because each call through `self` would retain and release the observer.
        let observer = applyObserver
        guard !corruption.awaitsResync, !node.backgroundApply.isRunning else { return }
        let keyLimit = keyLimit ?? node.settings.workLimits.inlineKeys
        // Terms never decrease, so one lookup can cover all entries. A lookup per entry cost 150
        // instructions.
        let isOneTerm = node.core.term(at: index) == node.store.appliedTerm
        while !node.isStopping, !corruption.awaitsResync, !node.awaitsWatchers,
            node.store.appliedIndex < index
        {
            guard node.budget.allows(.apply) else {
                isApplyDeferred = true
                break
            }
            let next = node.store.appliedIndex + 1
            guard let bytes = node.tail[next],
                let term = isOneTerm ? node.store.appliedTerm : node.core.term(at: next)
            else {
                preconditionFailure("committed entry \(next) is not in memory")
            }
            observer?.begin(next)
            apply(bytes, at: next, term: term, keyLimit: keyLimit)
            if node.isStopping { return }
            if node.backgroundApply.isRunning { break }
            observer?.end()
        }
        reads.pending.resume()
        serveReads()
        leases.serveApplied(&node)
    }

    private mutating func apply(_ bytes: [UInt8], at index: LogIndex, term: Term, keyLimit: Int) {
        let envelope: Envelope
        do throws(EnvelopeError) {
            envelope = try Envelope(decoding: bytes)
        } catch {
            node.stop(.unreadableEntry(index: index, reason: "\(error)"))
            return
        }
        if envelope.kind == .clusterVersion, let rules = ClusterVersionRecord.decode(envelope.body),
            rules.clusterVersion > node.settings.supportedVersion
        {
            let reason = "this release does not support cluster version \(rules.clusterVersion)"
            node.stop(.unreadableEntry(index: index, reason: reason))
            return
        }
        if term > node.store.appliedTerm { writes.retryWrites(sentBefore: term, &node) }
        let wasAudited = node.store.isAuthEnabled
        let number = node.store.changeCount
        let earlierWork: Int = node.store.visitedKeys &+ node.responseWork
        // Only the member that responds reads anything for the response.
        let bounds = envelope.origin.boot == node.boot ? node.responseBounds : .nothing
        guard
            let result = node.store.apply(
                envelope, index: index, term: term, bounds, keyLimit: keyLimit)
        else {
            let job = node.backgroundApply.start(
                envelope, index: index, term: term, bounds, on: &node.store)
            return node.effects.append(.runStoreJob(job))
        }
        if wasAudited || node.store.isAuthEnabled { node.audit(envelope, result, since: number) }
        announce(envelope, result)
        let items: Int = max(1, node.store.changeCount - number)
        let keys: Int = node.store.visitedKeys &+ node.responseWork &- earlierWork
        node.budget.spend(Work.of(items: items, keys: keys, bytes: bytes.count), on: .apply)
    }

    /// Notifies the watchers, the components and the client of the entry that was just applied.
    @inline(__always)
    private mutating func announce(_ envelope: Envelope, _ result: ApplyResult) {
        let index = node.store.appliedIndex
        watches.entryApplied(&node)
        react(to: result, envelope, index: index, term: node.store.appliedTerm)
        writes.complete(envelope, at: index, with: result, &node)
    }

    /// Adopts the result of a large entry, and continues with the entries after it.
    mutating func forkApplied(_ fork: AppliedFork) {
        var store = fork.store.take()
        guard node.backgroundApply.awaits(fork) else {
            return node.effects.append(.runStoreJob(StoreJob(discarding: store)))
        }
        node.backgroundApply.end()
        let number = node.store.changeCount
        node.store.adopt(&store)
        node.effects.append(.runStoreJob(StoreJob(discarding: store)))
        if node.store.isAuthEnabled { node.audit(fork.envelope, fork.result, since: number) }
        announce(fork.envelope, fork.result)
        applyObserver?.end()
        continueAfterLargeEntry()
    }

    /// Runs one step of watch matching, and continues with the entries that waited for it.
    mutating func stepWatches() {
        let wasWaiting: Bool = node.awaitsWatchers
        watches.step(&node)
        if wasWaiting, !node.awaitsWatchers { continueAfterLargeEntry() }
    }

    /// Gives trimming and watch delivery a step before the next entry, which may be large too, so
    /// that a standing backlog cannot starve them.
    private mutating func continueAfterLargeEntry() {
        writes.compactor.trimHistory(&node)
        watches.deliver(&node)
        apply(through: node.core.commitIndex)
    }

    /// Notifies the components of an applied entry.
    private mutating func react(
        to result: ApplyResult, _ envelope: Envelope, index: LogIndex, term: Term
    ) {
        switch result.outcome {
        case .compact:
            writes.compactor.compactionApplied()
            erasure.beginIfReached(&node)
        case .purged: erasure.purgeApplied(&node)
        case .leaseGrant(let lease): leases.expirer.leaseGranted(lease, node)
        case .leaseRevoke(let lease): leases.expirer.leaseEnded(lease)
        case .leaseExpiry(let ids): for lease in ids { leases.expirer.leaseEnded(lease) }
        case .leaseCheckpoint(let checkpointed): leases.expirer.leasesCheckpointed(checkpointed)
        case .leaseExpiryVoid: break
        case .configuration:
            snapshots.noteMembership(
                MembershipRecord(
                    members: node.store.members.map {
                        MembershipRecord.Item(id: $0.id, peerURLs: $0.peerURLs, role: $0.role)
                    }, removedIDs: node.store.removedMemberIDs
                ).encode(), at: index)
            node.effects.append(.membersChanged)
            // This entry may have added this member.
            announcer.announceIfNeeded(&node)
        case .memberAttributes, .clusterVersion: node.effects.append(.membersChanged)
        case .alarms: alarmsChanged()
        case .memberReport(let alarms):
            reports.review(node)
            if !alarms.isEmpty { alarmsChanged() }
        case .resync(let member): corruption.resync(member, node)
        case .noop:
            leases.expirer.termBegan(now: node.now)
            if node.core.isLeader, term == node.core.term { leases.expirer.start(node) }
        case .auth: watches.reviewPermissions(after: AuthEntry.decode(envelope.body)?.change, &node)
        case .will(let lease): leases.expirer.clock.willCheckpoints.include(lease, node)
        case .txn where envelope.kind == .confirmedCommit:
            guard let commit = try? LeaseTransaction(decoding: envelope.body) else { return }
            leases.expirer.clock.willCheckpoints.include(commit.lease, node)
        case .put, .deleteRange, .largeDeletion, .txn, .historyExpired, .failure: break
        }
    }

    private mutating func alarmsChanged() {
        reviewCorruption()
        // The alarms may change which reports are due.
        reports.review(node)
        node.effects.append(.membersChanged)
    }

    mutating func reviewCorruption() {
        guard corruption.review(&node) else { return }
        let detail = corruption.detail(node)
        writes.failAll(corruption: detail, &node)
        reads.failAll(RequestFailure(.corrupt, detail: detail), &node)
        while let request = node.queue.removeExpired(now: .max) {
            node.fail(request, .corrupt, detail: detail)
        }
        watches.failAll(.corrupt, &node)
    }

    // MARK: - Snapshots from a leader

    mutating func snapshotReceived(
        _ snapshot: LoadedSnapshot, from sender: MemberID, term: Term
    ) {
        // A file with this name is being removed, and that may delete this one. The leader will
        // send another.
        guard !snapshots.remover.isRemoving(snapshot.base.index) else {
            return snapshots.remover.discard(snapshot.base.index, &node)
        }
        let mark: SnapshotMark
        do throws(PeerFault) {
            mark = try snapshot.mark
        } catch {
            node.effects.append(.peerFault(sender, error))
            return snapshots.remover.discard(snapshot.base.index, &node)
        }
        // Installing it now would hide the entries that a stale directory lacks; see
        // `StaleDirectoryCheck`.
        guard node.now >= staleDirectoryCheck.silentUntil else {
            return snapshots.discardIncoming(mark, &node)
        }
        snapshots.incoming = snapshot
        node.core.step(.snapshotReceived(mark, from: sender, term: term), now: node.now)
        settle()
        if snapshots.incoming != nil, snapshots.replacesState(mark, node, corruption) {
            node.core.step(.snapshotWritten(mark), now: node.now)
            adopt(mark)
            snapshots.compactLog(&node)
            apply(through: node.core.commitIndex)
            settle()
        } else if snapshots.incoming != nil {
            // Raft did not install the snapshot, because this member was not behind after all.
            snapshots.discardIncoming(mark, &node)
        }
    }

    /// Installs the incoming snapshot after Raft has reset its log to it.
    mutating func restore(_ mark: SnapshotMark) {
        guard let base = snapshots.incoming?.base, base.index == mark.position.index else {
            preconditionFailure("Raft must install the snapshot that was just received")
        }
        snapshots.reset(to: base)
        adopt(mark)
        serveReads()
        leases.serveApplied(&node)
    }

    /// Replaces this member's state with that of the snapshot that was just received.
    private mutating func adopt(_ mark: SnapshotMark) {
        snapshots.installIncoming(mark, &node)
        erasure.snapshotInstalled(&node)
        if node.backgroundApply.isRunning { applyObserver?.end() }
        node.backgroundApply.end()
        writes.snapshotInstalled(&node)
        watches.storeReplaced(&node)
        corruption.storeReplaced()
        reviewCorruption()
        reports.review(node)
        node.effects.append(.membersChanged)
        announcer.announceIfNeeded(&node)
    }
}
