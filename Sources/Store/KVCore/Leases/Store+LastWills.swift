import Bounds
import EtcdWire

// What somebody wants to be taken back is taken back when its lease ends.

extension Store {
    /// What is kept for leases' ends counts so much towards the quota; 0 if nothing is to be done then, besides
    /// deleting their keys.
    public var lastWillBytes: UInt64 { memory.willBytes }

    /// The leases of one `LeaseShard` at whose end that is, by ascending id.
    public func leasesWithWills(inShard shard: Int) -> [Int64] {
        memory.wills.shards[shard].keys.sorted()
    }

    /// Runs a transaction whose changes are taken back when a lease ends.
    mutating func applyProvisional(
        _ request: LeaseTransaction, by entry: ArraySlice<UInt8>, _ rights: Rights?,
        _ bounds: RangeBounds
    ) throws(EtcdError) -> TxnOutcome {
        guard hasMemory else { throw .notCapable }
        guard let transaction = request.transaction else { throw .malformedEntry }
        try Validation.checkApplied(transaction)
        if let rights { try rights.check(transaction, in: leasedKeys.reader) }
        try rights?.check(.write, lease: request.lease, in: leasedKeys.reader)
        try check(rights, will: request.lease)
        if let rights, appliesIndirectPermissions { try checkIndirect(request, rights) }
        guard leases[request.lease] != nil else { throw .leaseNotFound }
        if memory.hasRules { try checkRules(of: entry, transaction) }
        let written = transaction.writtenRanges
        try checkFree(written)
        try checkRoom(for: written, untilEndOf: request.lease)
        let before = revision
        let outcome = try runTxn(transaction, readingAs: rights, bounds)
        var will = memory.wills[request.lease] ?? LastWill()
        if will.changes.isEmpty, will.transaction == nil {
            will.note = ChangeNote(of: Envelope(again: entry))
        }
        for number in history.firstNumber(atOrAfter: before + 1)..<history.end {
            let version = history[number].version
            let old = version.previous.flatMap { $0.isTombstone ? nil : $0 }
            will.changes.append(
                ProvisionalChange(
                    key: version.withKey { [UInt8]($0) }, revision: version.modRevision,
                    value: old?.withValue { [UInt8]($0) }, lease: old?.lease ?? 0))
        }
        // What has changed nothing has nothing to wait for.
        if !will.changes.isEmpty || will.transaction != nil { memory.wills[request.lease] = will }
        return outcome
    }

    /// Fails if a change of these keys waits for its confirmation already.
    private func checkFree(_ ranges: [KeyRange]) throws(EtcdError) {
        // The first by key, as nothing may depend on the order of a dictionary.
        let candidates: [[UInt8]] =
            ranges.allSatisfy(\.isSingle)
            ? ranges.map { Array($0.start) }.filter { memory.wills.lease(ofChanged: $0) != nil }
            : memory.wills.changedKeys.filter { key in
                key.withUnsafeBytes { key in ranges.contains { $0.contains(key) } }
            }
        let taken = candidates.min { $0.lexicographicallyPrecedes($1) }
        if let taken, let owner = memory.wills.lease(ofChanged: taken) {
            throw .changeIsWaiting(key: taken, lease: owner)
        }
    }

    /// Fails if these are more keys than can wait for a confirmation, or if there is no room for what they hold.
    private mutating func checkRoom(
        for ranges: [KeyRange], untilEndOf lease: Int64
    ) throws(EtcdError) {
        var (count, bytes) = (memory.wills[lease]?.changes.count ?? 0, UInt64(0))
        for range in ranges {
            // A single key is a change even if it isn't there yet.
            if range.isSingle { count += 1 }
            reader.visit(range, at: .max) { version in
                if !range.isSingle { count += 1 }
                bytes += version.logicalBytes
                return count <= limits.provisionalChanges
            }
        }
        guard count <= limits.provisionalChanges else {
            Bound.provisionalChanges.reached()
            throw .tooManyChanges(limit: limits.provisionalChanges)
        }
        if bytes > 0 { try checkQuota(adding: bytes) }
    }

    /// Sets the transaction that runs when a lease ends, or cancels all that would happen then.
    mutating func applyWill(
        _ request: LeaseTransaction, by entry: ArraySlice<UInt8>, _ rights: Rights?
    ) throws(EtcdError) {
        guard hasMemory else { throw .notCapable }
        if let transaction = request.transaction {
            try Validation.checkApplied(transaction)
            if let rights { try rights.check(transaction, in: leasedKeys.reader) }
        }
        // A confirmation leaves attached keys alone.
        if request.transaction != nil || !appliesIndirectPermissions {
            try rights?.check(.write, lease: request.lease, in: leasedKeys.reader)
        }
        try check(rights, will: request.lease)
        if let rights, appliesIndirectPermissions { try checkIndirect(request, rights) }
        guard leases[request.lease] != nil else { throw .leaseNotFound }
        if let transaction = request.transaction {
            if memory.hasRules { try checkRules(of: entry, transaction) }
            try checkQuota(adding: UInt64(request.transactionBytes.count))
            var will = memory.wills[request.lease] ?? LastWill()
            (will.transaction, will.note) =
                ([UInt8](request.transactionBytes), ChangeNote(of: Envelope(again: entry)))
            memory.wills[request.lease] = will
        } else {
            guard let will = memory.wills[request.lease] else { throw .withoutWill }
            memory.wills[request.lease] = nil
            let envelope = Envelope(again: entry)
            var note = will.note
            let why = ChangeNote(of: envelope).reason
            if !why.isEmpty {
                note.reason = Store.reason(String(decoding: why, as: UTF8.self), note)
            }
            memory.wills.note(
                EndedWill(
                    lease: request.lease, note: note, outcome: .cancelled, time: envelope.time,
                    revision: revision))
        }
    }

    /// Fails for who may not write all that a will would write: ending its lease and cancelling it both decide
    /// what these keys become.
    func check(_ rights: Rights?, will lease: Int64) throws(EtcdError) {
        guard let rights, let will = memory.wills[lease] else { return }
        for change in will.changes where !rights.allow(.write, key: change.key[...]) {
            throw .permissionDenied
        }
        if let bytes = will.transaction, let transaction = try? TxnRequest(decoding: bytes[...]) {
            try rights.check(transaction, in: leasedKeys.reader)
        }
    }

    /// Carries out the last will of a lease that an entry has just ended.
    mutating func carryOutWill(of lease: Int64, by entry: ArraySlice<UInt8>) {
        guard let will = memory.wills[lease] else { return }
        memory.wills[lease] = nil
        let envelope = Envelope(again: entry)
        var ended = EndedWill(
            lease: lease, note: will.note, outcome: .carriedOut, time: envelope.time, revision: 0)
        // Its time was up, or somebody ended it.
        let isExpired = envelope.kind == .leaseExpiry
        var note = isExpired ? will.note : ChangeNote(of: envelope)
        note.time = envelope.time
        note.isAutomatic = isExpired && marksAutomaticChanges
        if !will.changes.isEmpty {
            let before = revision
            for change in will.changes { takeBack(change, &ended) }
            finishRevision()
            let why = isExpired ? Array("not confirmed in time".utf8) : note.reason
            note.reason = Store.reason(
                "taken back" + (why.isEmpty ? "" : ", \(String(decoding: why, as: UTF8.self))"),
                will.note)
            keep(since: before, isPersonal: true, note)
        }
        if let bytes = will.transaction {
            let before = revision
            do throws(EtcdError) {
                guard let request = try? TxnRequest(decoding: bytes[...]) else {
                    throw .malformedEntry
                }
                _ = try applyTxn(request, nil, .nothing)
                // The same entry may end other leases.
                noteOvertakenChanges(since: before)
            } catch {
                ended.outcome = .failed
                ended.failure = String(error.message.prefix(EndedWill.maximumTextLength))
            }
            note.isAutomatic = marksAutomaticChanges
            note.reason = Store.reason("last will of lease \(leaseText(lease))", will.note)
            keep(since: before, isPersonal: true, note)
        }
        ended.revision = revision
        memory.wills.note(ended)
    }

    /// Looks which of the keys that would be put back have been changed since a revision.
    ///
    /// The end of a lease takes away the keys that hang on it. That is no change of anybody's: they would have
    /// their old values again if nobody had attached them.
    mutating func noteOvertakenChanges(since revision: Int64) {
        guard !memory.wills.changedKeys.isEmpty else { return }
        for number in history.firstNumber(atOrAfter: revision + 1)..<history.end {
            let version = history[number].version
            if version.isTombstone, let old = version.previous, old.lease != 0,
                leases[old.lease] == nil
            {
                continue
            }
            memory.wills.noteChange(
                of: version.withKey { [UInt8]($0) }, at: version.modRevision)
        }
    }

    private static func reason(_ text: String, _ note: ChangeNote) -> [UInt8] {
        let whole = note.reason.isEmpty ? Array(text.utf8) : Array("\(text): ".utf8) + note.reason
        return Array(whole.prefix(Int(UInt16.max)))
    }

    /// Gives a key the value that it had before a change, unless somebody has changed it since.
    private mutating func takeBack(_ change: ProvisionalChange, _ ended: inout EndedWill) {
        guard change.revision != 0 else {
            ended.leftCount += 1
            ended.nameLeft(change.key)
            return
        }
        ended.restoredCount += 1
        // A key whose lease has ended meanwhile would be gone with it.
        if let value = change.value, change.lease == 0 || leases[change.lease] != nil {
            var request = PutRequest()
            (request.key, request.value, request.lease) =
                (change.key[...], value[...], change.lease)
            _ = put(request)
        } else if let present = current(change.key[...]) {
            delete(present)
        }
    }
}

extension TxnRequest {
    /// What either branch may write.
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
