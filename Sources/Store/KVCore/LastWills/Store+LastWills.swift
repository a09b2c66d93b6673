import EtcdWire
import MartletBounds

// Confirmed commits and last wills, which both act when a lease expires or is revoked.

extension Store {
    /// Returns the leases of one `LeaseShard` that have a last will or unconfirmed changes, in
    /// ascending order.
    public func leasesWithWills(inShard shard: Int) -> [Int64] {
        extensionState.wills.shards[shard].keys.sorted()
    }

    /// Runs a confirmed commit: a transaction that is reverted if its lease ends before
    /// confirmation.
    mutating func applyConfirmedCommit(
        _ request: LeaseTransaction, by entry: ArraySlice<UInt8>,
        _ permissions: EffectivePermissions?,
        _ bounds: RangeBounds
    ) throws(EtcdError) -> TxnOutcome {
        guard supportsChangeHistory else { throw .notCapable }
        guard let transaction = request.transaction else { throw .malformedEntry }
        try RequestValidation.checkApplied(transaction)
        if let permissions { try permissions.check(transaction, in: leasedKeys.reader) }
        try permissions?.check(.write, lease: request.lease, in: leasedKeys.reader)
        try check(permissions, will: request.lease)
        if let permissions, appliesIndirectPermissions { try checkIndirect(request, permissions) }
        guard leases[request.lease] != nil else { throw .leaseNotFound }
        if extensionState.hasRules { try checkRules(of: entry, transaction) }
        let written = transaction.writtenRanges
        try checkNoUnconfirmedChange(written)
        try checkRevertLimits(for: written, lease: request.lease)
        let before = revision
        let outcome = try runTxn(transaction, readingAs: permissions, bounds)
        var will = extensionState.wills[request.lease] ?? LastWill()
        if will.changes.isEmpty, will.transaction == nil {
            will.note = ChangeNote(of: Envelope(redecoding: entry))
        }
        for number in history.firstNumber(atOrAfter: before + 1)..<history.end {
            let version = history[number].version
            let old = version.previous.flatMap { $0.isTombstone ? nil : $0 }
            will.changes.append(
                UnconfirmedChange(
                    key: version.withKey { [UInt8]($0) }, revision: version.modRevision,
                    value: old?.withValue { [UInt8]($0) }, lease: old?.lease ?? 0))
        }
        // A transaction that changed nothing needs no confirmation.
        if !will.changes.isEmpty || will.transaction != nil {
            extensionState.wills[request.lease] = will
        }
        return outcome
    }

    /// Fails if a key in these ranges already has an unconfirmed change.
    private func checkNoUnconfirmedChange(_ ranges: [KeyRange]) throws(EtcdError) {
        // Report the smallest key, so that the error does not depend on the order of a dictionary.
        let candidates: [[UInt8]] =
            ranges.allSatisfy(\.isSingle)
            ? ranges.map { Array($0.start) }.filter {
                extensionState.wills.lease(ofChanged: $0) != nil
            }
            : extensionState.wills.changedKeys.filter { key in
                key.withUnsafeBytes { key in ranges.contains { $0.contains(key) } }
            }
        let taken = candidates.min { $0.lexicographicallyPrecedes($1) }
        if let taken, let owner = extensionState.wills.lease(ofChanged: taken) {
            throw .unconfirmedChangeExists(key: taken, lease: owner)
        }
    }

    /// Fails if the lease would have too many unconfirmed changes, or if their previous values do
    /// not fit into the quota.
    private mutating func checkRevertLimits(
        for ranges: [KeyRange], lease: Int64
    ) throws(EtcdError) {
        var count = extensionState.wills[lease]?.changes.count ?? 0
        var bytes = UInt64(0)
        for range in ranges {
            // A single key is counted even if it does not exist yet.
            if range.isSingle { count += 1 }
            reader.visit(range, at: .max) { version in
                if !range.isSingle { count += 1 }
                bytes += version.logicalBytes
                return count <= limits.unconfirmedChanges
            }
        }
        guard count <= limits.unconfirmedChanges else {
            Bound.provisionalChanges.reached()
            throw .tooManyChanges(limit: limits.unconfirmedChanges)
        }
        if bytes > 0 { try checkQuota(adding: bytes) }
    }

    /// Sets the transaction of a lease's last will. A request without a transaction cancels the
    /// will, which also confirms its changes.
    mutating func applyWill(
        _ request: LeaseTransaction, by entry: ArraySlice<UInt8>,
        _ permissions: EffectivePermissions?
    ) throws(EtcdError) {
        guard supportsChangeHistory else { throw .notCapable }
        if let transaction = request.transaction {
            try RequestValidation.checkApplied(transaction)
            if let permissions { try permissions.check(transaction, in: leasedKeys.reader) }
        }
        // A confirmation does not affect the attached keys, so it needs no permission for them.
        if request.transaction != nil || !appliesIndirectPermissions {
            try permissions?.check(.write, lease: request.lease, in: leasedKeys.reader)
        }
        try check(permissions, will: request.lease)
        if let permissions, appliesIndirectPermissions { try checkIndirect(request, permissions) }
        guard leases[request.lease] != nil else { throw .leaseNotFound }
        if let transaction = request.transaction {
            if extensionState.hasRules { try checkRules(of: entry, transaction) }
            try checkQuota(adding: UInt64(request.transactionBytes.count))
            var will = extensionState.wills[request.lease] ?? LastWill()
            will.transaction = [UInt8](request.transactionBytes)
            will.note = ChangeNote(of: Envelope(redecoding: entry))
            extensionState.wills[request.lease] = will
        } else {
            guard let will = extensionState.wills[request.lease] else { throw .willNotFound }
            extensionState.wills[request.lease] = nil
            let envelope = Envelope(redecoding: entry)
            var note = will.note
            let why = ChangeNote(of: envelope).reason
            if !why.isEmpty {
                note.reason = Store.reason(String(decoding: why, as: UTF8.self), note)
            }
            extensionState.wills.note(
                EndedWill(
                    lease: request.lease, note: note, outcome: .cancelled, time: envelope.time,
                    revision: revision))
        }
    }

    /// Fails unless the user may write everything that a lease's last will would write. Revoking
    /// the lease and cancelling the will both determine the values of those keys.
    func check(_ permissions: EffectivePermissions?, will lease: Int64) throws(EtcdError) {
        guard let permissions, let will = extensionState.wills[lease] else { return }
        for change in will.changes where !permissions.allow(.write, key: change.key[...]) {
            throw .permissionDenied
        }
        if let bytes = will.transaction, let transaction = try? TxnRequest(decoding: bytes[...]) {
            try permissions.check(transaction, in: leasedKeys.reader)
        }
    }

    /// Executes the last will of a lease that an entry has just expired or revoked.
    mutating func executeWill(of lease: Int64, by entry: ArraySlice<UInt8>) {
        guard let will = extensionState.wills[lease] else { return }
        extensionState.wills[lease] = nil
        let envelope = Envelope(redecoding: entry)
        var ended = EndedWill(
            lease: lease, note: will.note, outcome: .carriedOut, time: envelope.time, revision: 0)
        // The lease has either expired or been revoked by a client.
        let isExpired = envelope.kind == .leaseExpiry
        var note = isExpired ? will.note : changeNote(of: envelope)
        note.time = envelope.time
        note.isAutomatic = isExpired && marksAutomaticChanges
        if !will.changes.isEmpty {
            let before = revision
            for change in will.changes { revert(change, &ended) }
            finishRevision()
            // These reasons are stored in the replicated state, so their text must not change.
            let why = isExpired ? Array("not confirmed in time".utf8) : note.reason
            note.reason = Store.reason(
                "taken back" + (why.isEmpty ? "" : ", \(String(decoding: why, as: UTF8.self))"),
                will.note)
            recordChanges(since: before, isManual: true, note)
        }
        if let bytes = will.transaction {
            let before = revision
            do throws(EtcdError) {
                guard let request = try? TxnRequest(decoding: bytes[...]) else {
                    throw .malformedEntry
                }
                _ = try applyTxn(request, nil, .nothing)
                // The same entry may go on to revert the changes of other leases.
                noteOvertakenChanges(since: before)
            } catch {
                ended.outcome = .failed
                ended.failure = String(error.message.prefix(EndedWill.maximumTextLength))
            }
            note.isAutomatic = marksAutomaticChanges
            note.reason = Store.reason("last will of lease \(leaseText(lease))", will.note)
            recordChanges(since: before, isManual: true, note)
        }
        ended.revision = revision
        extensionState.wills.note(ended)
    }

    /// Marks the unconfirmed changes whose keys were written after a revision, so that they are not
    /// reverted.
    ///
    /// Deleting a key because its lease ended is not such a write: the key would have its old value
    /// again if the change had not attached it.
    mutating func noteOvertakenChanges(since revision: Int64) {
        guard !extensionState.wills.changedKeys.isEmpty else { return }
        for number in history.firstNumber(atOrAfter: revision + 1)..<history.end {
            let version = history[number].version
            if version.isTombstone, let old = version.previous, old.lease != 0,
                leases[old.lease] == nil
            {
                continue
            }
            extensionState.wills.noteChange(
                of: version.withKey { [UInt8]($0) }, at: version.modRevision)
        }
    }

    private static func reason(_ text: String, _ note: ChangeNote) -> [UInt8] {
        let whole = note.reason.isEmpty ? Array(text.utf8) : Array("\(text): ".utf8) + note.reason
        return Array(whole.prefix(Int(UInt16.max)))
    }

    /// Restores a key's previous value, unless a later write has changed the key.
    private mutating func revert(_ change: UnconfirmedChange, _ ended: inout EndedWill) {
        guard change.revision != 0 else {
            ended.skippedCount += 1
            ended.addSkippedKey(change.key)
            return
        }
        ended.restoredCount += 1
        // If the key's previous lease has ended meanwhile, the key would have been deleted with it.
        if let value = change.value, change.lease == 0 || leases[change.lease] != nil {
            var request = PutRequest()
            request.key = change.key[...]
            request.value = value[...]
            request.lease = change.lease
            _ = put(request)
        } else if let present = current(change.key[...]) {
            delete(present)
        }
    }
}

extension TxnRequest {
    /// The keys and ranges that either branch may write.
    var writtenRanges: [KeyRange] {
        var ranges: [KeyRange] = []
        forEachWrite { write in
            switch write {
            case .put(let put): ranges.append(KeyRange(key: put.key, rangeEnd: []))
            case .deleteRange(let deletion):
                ranges.append(KeyRange(key: deletion.key, rangeEnd: deletion.rangeEnd))
            case .empty, .range, .txn: break
            }
        }
        return ranges
    }
}
