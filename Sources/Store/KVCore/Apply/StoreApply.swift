import EtcdWire
import MartletBounds

extension Store {
    /// Applies the committed entry at `index`.
    ///
    /// Every entry yields an outcome, whatever it contains, and a failed entry changes nothing.
    /// Afterwards the revision history has all changed keys, in order.
    ///
    /// - Parameter bounds: Limits how much of the response is read immediately.
    public mutating func apply(
        _ envelope: Envelope, index: UInt64, term: UInt64,
        respondingWithin bounds: RangeBounds = .unbounded
    ) -> ApplyResult {
        guard let result = apply(envelope, index: index, term: term, bounds, keyLimit: .max) else {
            preconditionFailure("an entry exceeded the key limit although none was set")
        }
        return result
    }

    /// Applies an entry, unless its ranges and leases hold more than `keyLimit` keys, or it would
    /// evict more than that many changes from the change history. In that case it changes nothing
    /// and returns nil, and the caller applies the entry to a `fork` on another thread.
    public mutating func apply(
        _ envelope: Envelope, index: UInt64, term: UInt64, _ bounds: RangeBounds, keyLimit: Int
    ) -> ApplyResult? {
        precondition(
            index > appliedIndex && term >= appliedTerm, "entries must be applied in order")
        let position = (appliedIndex, appliedTerm, appliedTime)
        appliedIndex = index
        appliedTerm = term
        if envelope.time > 0 { appliedTime = envelope.time }
        let former = revision
        do throws(EtcdError) {
            guard let outcome = try perform(envelope, term: term, bounds, keyLimit) else {
                Bound.inlineKeys.reached()
                (appliedIndex, appliedTerm, appliedTime) = position
                return nil
            }
            if revision > former {
                if !extensionState.history.markedTimes.contains(envelope.time) {
                    markTime(of: envelope.time, over: former)
                }
                if extensionState.wantsAllChanges || envelope.hasReason {
                    processChanges(envelope.entry, since: former)
                }
                if extensionState.history.hasNewDeletions { noteDeletions(since: former) }
            }
            return ApplyResult(outcome: outcome, revision: revision)
        } catch {
            precondition(pendingChanges == 0, "a rejected entry left pending changes")
            return ApplyResult(outcome: .failure(error), revision: revision)
        }
    }

    /// Returns nil, with nothing changed, if the entry exceeds `keyLimit`.
    private mutating func perform(
        _ envelope: Envelope, term: UInt64, _ bounds: RangeBounds, _ keyLimit: Int
    ) throws(EtcdError) -> ApplyResult.Outcome? {
        let kind = envelope.kind
        let body = envelope.body
        let mayBeRecorded: Bool =
            extensionState.wantsAllChanges || envelope.hasReason || extensionState.willBytes > 0
        if mayBeRecorded, evictsChangeRecords(moreThan: keyLimit, envelope.entry) { return nil }
        let rights = isAuthEnabled ? try permissions(of: envelope) : nil
        switch kind {
        case .noop: return .noop
        case .put:
            let request = try decoding { () throws(WireError) in try PutRequest(decoding: body) }
            if extensionState.hasRules { try checkRules(of: envelope.entry, request, rights) }
            return .put(try applyPut(request, rights))
        case .deleteRange: return try performDelete(body, rights, bounds, keyLimit)
        case .txn: return try performTxn(envelope, rights, bounds, keyLimit)
        case .confirmedCommit: return try performConfirmedCommit(envelope, rights, bounds, keyLimit)
        case .will: return try performWill(envelope, rights)
        case .historyExpiry: return try performHistoryExpiry(body, keyLimit)
        case .purge: return try performPurge(body, rights)
        case .compact: return try performCompaction(body, rights)
        case .leaseGrant: return try performGrant(body)
        case .leaseRevoke: return try performRevoke(envelope, rights, keyLimit)
        case .leaseCheckpoint: return try performCheckpoint(body)
        case .leaseExpiry: return try performExpiry(envelope, term: term, keyLimit)
        case .memberAttributes: return try performMemberAttributes(body)
        case .memberReport: return try performMemberReport(body)
        case .configuration: return try performConfiguration(body)
        case .clusterVersion: return try performClusterVersion(body)
        case .alarm: return try performAlarm(body, rights)
        case .auth: return try performAuth(body, rights)
        }
    }

    @inline(__always)
    private mutating func performDelete(
        _ body: ArraySlice<UInt8>, _ rights: EffectivePermissions?, _ bounds: RangeBounds,
        _ keyLimit: Int
    ) throws(EtcdError) -> ApplyResult.Outcome? {
        let request = try decoding { () throws(WireError) in
            try DeleteRangeRequest(decoding: body)
        }
        try RequestValidation.check(request)
        try rights?.check(request)
        if let rights, appliesIndirectPermissions { try checkIndirect(request, rights) }
        guard visits(keyCount(request.key, request.rangeEnd), within: keyLimit) else {
            return nil
        }
        var budget = ResponseBudget(bounds)
        defer { finishRevision() }
        return deleteRange(request, &budget).map { .deleteRange($0) }
            ?? .largeDeletion(LargeRange(request, revision: revision, includedChanges: 0))
    }

    @inline(__always)
    private mutating func performTxn(
        _ envelope: Envelope, _ rights: EffectivePermissions?, _ bounds: RangeBounds,
        _ keyLimit: Int
    ) throws(EtcdError) -> ApplyResult.Outcome? {
        let request = try decoding { () throws(WireError) in try TxnRequest(decoding: envelope.body)
        }
        guard visits(keyCount(of: request), within: keyLimit) else { return nil }
        if extensionState.hasRules { try checkRules(of: envelope.entry, request, rights) }
        return .txn(try applyTxn(request, rights, bounds))
    }

    private mutating func performConfirmedCommit(
        _ envelope: Envelope, _ rights: EffectivePermissions?, _ bounds: RangeBounds,
        _ keyLimit: Int
    ) throws(EtcdError) -> ApplyResult.Outcome? {
        let request = try decoding { () throws(WireError) in
            try LeaseTransaction(decoding: envelope.body)
        }
        guard visits(keyCount(ofConfirmedCommit: request), within: keyLimit) else { return nil }
        let outcome = try applyConfirmedCommit(request, by: envelope.entry, rights, bounds)
        combine(.confirmedCommit, envelope.body)
        return .txn(outcome)
    }

    private mutating func performCompaction(
        _ body: ArraySlice<UInt8>, _ rights: EffectivePermissions?
    ) throws(EtcdError) -> ApplyResult.Outcome {
        let request = try decoding { () throws(WireError) in
            try CompactionRequest(decoding: body)
        }
        try rights?.checkCompaction()
        guard request.revision > compactedRevision else { throw .compacted }
        guard request.revision <= revision else { throw .futureRevision }
        compactedRevision = request.revision
        let reclaimed = history.reclaimed(through: compactedRevision)
        versionBytes -= reclaimed - reclaimedBytes
        reclaimedBytes = reclaimed
        hasher.combine(UInt64(EntryKind.compact.rawValue))
        hasher.combine(compactedRevision)
        return .compact(compactedRevision: compactedRevision)
    }

    private mutating func performHistoryExpiry(
        _ body: ArraySlice<UInt8>, _ keyLimit: Int
    ) throws(EtcdError) -> ApplyResult.Outcome? {
        guard supportsChangeHistory, body.count == 8 else { throw .malformedEntry }
        let through: Int64 = body.withUnsafeBytes { $0.integer(at: 0) }
        if extensionState.history.records.hasMore(than: keyLimit, through: through) {
            return nil
        }
        extensionState.history.records.expire(through: through)
        combine(.historyExpiry, body)
        return .historyExpired
    }

    private mutating func performPurge(
        _ body: ArraySlice<UInt8>, _ rights: EffectivePermissions?
    ) throws(EtcdError) -> ApplyResult.Outcome {
        let request = try decoding { () throws(WireError) in try PurgeRequest(decoding: body) }
        let count = try applyPurge(request, rights)
        combine(.purge, body)
        return .purged(count: count)
    }

    /// Returns the permissions of the entry's user, or nil for an internal entry.
    private func permissions(of envelope: Envelope) throws(EtcdError) -> EffectivePermissions? {
        guard !envelope.isInternal else { return nil }
        switch envelope.kind {
        case .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke, .alarm, .auth,
            .confirmedCommit, .will, .purge:
            return try permissionCache.permissions(
                of: envelope.user, authRevision: envelope.authRevision, in: authBox)
        case .noop, .leaseCheckpoint, .leaseExpiry, .memberAttributes, .clusterVersion,
            .configuration, .memberReport, .historyExpiry:
            return nil
        }
    }

    /// Decodes a committed request. A malformed one fails identically on every member. Proposers
    /// decode requests completely, so only a different implementation can cause this.
    func decoding<Request>(
        _ read: () throws(WireError) -> Request
    ) throws(EtcdError) -> Request {
        do throws(WireError) { return try read() } catch { throw .malformedEntry }
    }

    // MARK: Writes

    // The helpers are inlined, because a non-mutating call on a store that is being mutated copies
    // it.
    private mutating func applyPut(
        _ request: PutRequest, _ permissions: EffectivePermissions?
    ) throws(EtcdError) -> PutOutcome {
        try RequestValidation.check(request)
        if let permissions { try check(request, permissions) }
        if request.lease != 0 && leases[request.lease] == nil { throw .leaseNotFound }
        try checkQuota(adding: cost(of: request, keeping: try versionReused(by: request)))
        let outcome = put(request)
        finishRevision()
        return outcome
    }

    @inline(__always)
    private func check(_ request: PutRequest, _ permissions: EffectivePermissions) throws(EtcdError)
    {
        // Most puts can be authorized without the store, and passing it costs a copy.
        guard request.lease != 0 || request.key.isReservedKey else {
            return try permissions.checkKey(of: request)
        }
        try permissions.check(request, in: leasedKeys.reader)
        if appliesIndirectPermissions { try checkIndirect(request, permissions) }
    }

    /// Returns the current version of a key if the put keeps its value or lease. Other puts look up
    /// their key only once, when they execute, because the lookup dominates the cost of a put.
    @inline(__always)
    func versionReused(by request: PutRequest) throws(EtcdError) -> VersionStorage? {
        guard request.ignoreValue || request.ignoreLease else { return nil }
        guard let old = current(request.key) else { throw .keyNotFound }
        return old
    }

    @inline(__always)
    func cost(of request: PutRequest, keeping old: VersionStorage?) -> UInt64 {
        let value = request.ignoreValue ? (old?.valueLength ?? 0) : request.value.count
        return UInt64(request.key.count + value) + StoreLimits.versionOverheadBytes
    }

    @inline(__always)
    mutating func checkQuota(adding bytes: UInt64) throws(EtcdError) {
        guard logicalBytes + bytes <= versionRecord.quotaBytes,
            raisedAlarms.isEmpty || !isClosedForWrites
        else {
            Bound.quota.reached()
            rejectedBytes = bytes
            throw .noSpace
        }
    }

    /// Returns the key's current version, or nil if the key does not exist.
    @inline(__always)
    func current(_ key: ArraySlice<UInt8>) -> VersionStorage? {
        key.withUnsafeBytes { bytes in
            guard let head = tree.find(bytes), !head.isTombstone else { return nil }
            return head
        }
    }

    /// The revision that the next change belongs to.
    var openRevision: Int64 { revision + 1 }

    /// The revision for the header of a response inside the running transaction.
    var visibleRevision: Int64 { pendingChanges > 0 ? openRevision : revision }

    /// Closes the revision if it changed anything.
    mutating func finishRevision() {
        guard pendingChanges > 0 else { return }
        revision += 1
        pendingChanges = 0
    }

    /// Puts a key whose checks have passed.
    mutating func put(_ request: PutRequest) -> PutOutcome {
        let revision = openRevision
        let subRevision = pendingChanges
        let place = request.key.withUnsafeBytes { tree.locate($0) }
        let version = tree.withVersion(at: place) { head in
            VersionStorage.make(
                request, revision: revision, subRevision: subRevision,
                replacing: head?.isTombstone == false ? head : nil)
        }
        let replaced = tree.put(version, at: place)
        let old = replaced?.isTombstone == false ? replaced : nil
        if let old, old.lease != 0, old.lease != version.lease {
            leasedKeys.remove(positionOf: old)
        }
        if version.lease != 0 {
            leasedKeys.upsert(version)
            permissionCache.forgetKeyWriter(of: version.lease)
        }
        let previous = request.prevKV ? old.map(KeyVersion.init) : nil
        record(version, replacing: replaced)
        return PutOutcome(previous: previous, revision: revision)
    }

    /// Deletes the keys of a range. Returns nil if their previous key-values exceed the budget.
    mutating func deleteRange(_ request: DeleteRangeRequest, _ budget: inout ResponseBudget)
        -> DeleteRangeOutcome?
    {
        let range = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
        var deleted = Int64(0)
        var previous = [KeyVersion]()
        var fits = true
        func report(_ old: VersionStorage) {
            deleted += 1
            guard request.prevKV, fits else { return }
            fits = budget.take(old)
            previous.append(KeyVersion(old))
        }
        if !range.isSingle {
            // Work on a copy, because recording mutates `self`. The copy shares the nodes, which
            // nothing else reads meanwhile.
            var changed = tree
            changed.replaceLive(in: range) { old in
                report(old)
                let tombstone = tombstone(for: old)
                record(tombstone, replacing: old)
                return tombstone
            }
            tree = changed
        } else if let old = current(request.key) {
            report(old)
            delete(old)
        }
        guard fits else { return nil }
        return DeleteRangeOutcome(deleted: deleted, previous: previous, revision: visibleRevision)
    }

    /// Replaces a key's current version with a tombstone.
    mutating func delete(_ old: VersionStorage) {
        let tombstone = tombstone(for: old)
        record(tombstone, replacing: tree.upsert(tombstone))
    }

    /// Detaches a key from its lease, and returns its tombstone.
    private mutating func tombstone(for old: VersionStorage) -> VersionStorage {
        if old.lease != 0 { leasedKeys.remove(positionOf: old) }
        extensionState.history.hasNewDeletions = true
        return old.withKey { [openRevision, pendingChanges] key in
            VersionStorage.make(
                createRevision: 0, modRevision: openRevision, version: 0, lease: 0,
                subRevision: pendingChanges, key: key,
                value: UnsafeRawBufferPointer(start: nil, count: 0))
        }
    }

    /// Accounts for a change, links it to the version that it replaced, and appends it to the
    /// history.
    @inline(__always)
    private mutating func record(
        _ version: consuming VersionStorage, replacing replaced: consuming VersionStorage?
    ) {
        if version.isReserved { extensionState.noteReservedKey(version) }
        let reclaimable = RevisionHistory.reclaimable(by: version, replacing: replaced)
        version.follow(consume replaced)
        versionBytes += version.logicalBytes
        pendingChanges += 1
        if version.isTombstone { activity.deletions &+= 1 } else { activity.puts &+= 1 }
        hasher.combine(version)
        history.append(consume version, reclaiming: reclaimable)
    }

    // MARK: State hash

    mutating func combine(_ kind: EntryKind, _ body: ArraySlice<UInt8>) {
        hasher.combine(UInt64(kind.rawValue))
        body.withUnsafeBytes { hasher.combine($0) }
    }
}

extension RevisionHistory {
    /// Returns the logical bytes that compacting `version` frees: the size of the version that it
    /// replaced, plus its own if it is a tombstone. A replaced tombstone is already accounted for.
    static func reclaimable(
        by version: VersionStorage, replacing replaced: VersionStorage?
    ) -> UInt64 {
        let replacedBytes = replaced.map { $0.isTombstone ? 0 : $0.logicalBytes } ?? 0
        return replacedBytes + (version.isTombstone ? version.logicalBytes : 0)
    }
}

extension VersionStorage {
    /// Creates the version that a put writes. It is not yet linked to the key's previous version.
    fileprivate static func make(
        _ request: PutRequest, revision: Int64, subRevision: UInt32, replacing old: VersionStorage?
    ) -> VersionStorage {
        request.key.withUnsafeBytes { key in
            func make(_ value: UnsafeRawBufferPointer) -> VersionStorage {
                VersionStorage.make(
                    createRevision: old?.createRevision ?? revision, modRevision: revision,
                    version: (old?.version ?? 0) + 1,
                    lease: request.ignoreLease ? (old?.lease ?? 0) : request.lease,
                    subRevision: subRevision, key: key, value: value)
            }
            if request.ignoreValue, let old { return old.withValue(make) }
            return request.value.withUnsafeBytes(make)
        }
    }
}
