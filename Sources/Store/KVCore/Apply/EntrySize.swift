import EtcdWire

/// Estimates of how many keys an entry visits through ranges and leases, computed without visiting
/// them. Single keys are not counted, because the request size limits them.
extension Store {
    /// Returns whether an entry with this many keys may be applied inline, and if so counts them as
    /// visited.
    mutating func visits(_ keyCount: Int, within limit: Int) -> Bool {
        guard keyCount <= limit else { return false }
        visitedKeys &+= keyCount
        return true
    }

    /// Estimates the key count of a client's entry before it is proposed; 0 if it cannot be
    /// decoded.
    public func keyCount(ofEntry kind: EntryKind, _ body: ArraySlice<UInt8>) -> Int {
        switch kind {
        case .deleteRange:
            (try? DeleteRangeRequest(decoding: body)).map { keyCount($0.key, $0.rangeEnd) } ?? 0
        case .txn: (try? TxnRequest(decoding: body)).map { keyCount(of: $0) } ?? 0
        case .confirmedCommit:
            (try? LeaseTransaction(decoding: body)).map { keyCount(ofConfirmedCommit: $0) } ?? 0
        case .leaseRevoke:
            (try? LeaseRevokeRequest(decoding: body)).map { keyCount(ofLeases: [$0.id]) } ?? 0
        case .noop, .put, .compact, .leaseGrant, .leaseCheckpoint, .leaseExpiry, .alarm, .auth,
            .memberAttributes, .clusterVersion, .configuration, .memberReport, .historyExpiry,
            .purge,
            .will:
            0
        }
    }

    func keyCount(_ key: ArraySlice<UInt8>, _ rangeEnd: ArraySlice<UInt8>) -> Int {
        guard !rangeEnd.isEmpty else { return 0 }
        return KeyRange(key: key, rangeEnd: rangeEnd).withPositions { tree.reader.liveCount($0) }
    }

    /// Counts the keys in a transaction's comparisons, and in the deletions of both branches.
    @inline(never)
    public func keyCount(of request: borrowing TxnRequest) -> Int {
        keyCount(of: request.compare) + keyCount(of: request.success)
            + keyCount(of: request.failure)
    }

    func keyCount(of compares: [Compare]) -> Int {
        compares.reduce(0) { $0 + keyCount($1.key, $1.rangeEnd) }
    }

    private func keyCount(of operations: [RequestOperation]) -> Int {
        var count = 0
        for index in operations.indices {
            switch operations[index] {
            case .deleteRange(let deletion): count += keyCount(deletion.key, deletion.rangeEnd)
            case .txn(let nested): count += keyCount(of: nested)
            case .empty, .range, .put: break
            }
        }
        return count
    }

    /// Counts the keys of a confirmed commit. If it writes a range, this includes the unconfirmed
    /// changes, because each is compared with that range.
    func keyCount(ofConfirmedCommit request: borrowing LeaseTransaction) -> Int {
        guard let transaction = request.transaction else { return 0 }
        let ranges: [KeyRange] = transaction.writtenRanges
        let compared: Int =
            ranges.allSatisfy(\.isSingle) ? 0 : extensionState.wills.changedKeys.count
        return keyCount(of: transaction) + compared * ranges.count
    }

    /// Counts the keys that are attached to the leases or affected by their last wills.
    func keyCount(ofLeases ids: [Int64]) -> Int {
        ids.reduce(0) { count, id in
            let attached = leasedKeys.reader.liveCount(leads: id...id)
            guard let will = extensionState.wills[id] else { return count + attached }
            let transaction = will.transaction.flatMap { try? TxnRequest(decoding: $0[...]) }
            return count + attached + will.changes.count
                + (transaction.map { keyCount(of: $0) } ?? 0)
        }
    }

    /// The assumed size of the values that an entry replaces, in addition to the size that it
    /// writes.
    private static let replacedBytes: UInt64 = 64 << 10

    /// Estimates whether recording this entry would evict more than `limit` old changes from a full
    /// change history. Even a small put can evict a large revision.
    @inline(never)
    func evictsChangeRecords(moreThan limit: Int, _ entry: ArraySlice<UInt8>) -> Bool {
        let needed: UInt64 =
            extensionState.history.records.byteCount + 2 * UInt64(entry.count) + Self.replacedBytes
        let budget: UInt64 = versionRecord.quotaBytes / ChangeHistory.quotaDivisor
        return needed > budget && mayRecord(Envelope(redecoding: entry))
            && extensionState.history.records.hasMore(than: limit, inOldestBytes: needed - budget)
    }

    /// Returns whether the change history may record this entry. It is false for ordinary writes,
    /// which must stay inline however long the history remains full.
    private func mayRecord(_ envelope: Envelope) -> Bool {
        func isKept(_ range: KeyRange) -> Bool {
            range.isSingle
                ? extensionState.reservedKeys.retainedPrefixes.entry(for: range.start) != nil
                : retainsAutomaticChanges
        }
        if envelope.hasReason { return true }
        let body: ArraySlice<UInt8> = envelope.body
        let written: [KeyRange]?
        switch envelope.kind {
        case .put: written = try? [KeyRange(key: PutRequest(decoding: body).key, rangeEnd: [])]
        case .deleteRange:
            written = (try? DeleteRangeRequest(decoding: body)).map {
                [KeyRange(key: $0.key, rangeEnd: $0.rangeEnd)]
            }
        case .txn: written = try? TxnRequest(decoding: body).writtenRanges
        case .confirmedCommit:
            written = try? LeaseTransaction(decoding: body).transaction?.writtenRanges
        case .leaseRevoke, .leaseExpiry:
            return retainsAutomaticChanges || extensionState.willBytes > 0
        case .noop, .compact, .leaseGrant, .leaseCheckpoint, .alarm, .auth, .memberAttributes,
            .clusterVersion, .configuration, .memberReport, .historyExpiry, .purge, .will:
            return false
        }
        return written?.contains(where: isKept) ?? false
    }
}
