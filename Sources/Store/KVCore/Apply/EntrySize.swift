import EtcdWire

/// How many keys an entry may visit through ranges and leases, found without visiting them. Single
/// keys are not counted: the size of a request limits those.
extension Store {
    /// Whether an entry with this many keys is applied here and now.
    mutating func visits(_ keyCount: Int, within limit: Int) -> Bool {
        guard keyCount <= limit else { return false }
        visitedKeys &+= keyCount
        return true
    }

    /// The estimate for a client's entry that is yet to be proposed; 0 if it cannot be decoded.
    public func keyCount(ofEntry kind: EntryKind, _ body: ArraySlice<UInt8>) -> Int {
        switch kind {
        case .deleteRange:
            (try? DeleteRangeRequest(decoding: body)).map { keyCount($0.key, $0.rangeEnd) } ?? 0
        case .txn: (try? TxnRequest(decoding: body)).map { keyCount(of: $0) } ?? 0
        case .provisional:
            (try? LeaseTransaction(decoding: body)).map { keyCount(ofProvisional: $0) } ?? 0
        case .leaseRevoke:
            (try? LeaseRevokeRequest(decoding: body)).map { keyCount(ofLeases: [$0.id]) } ?? 0
        case .noop, .put, .compact, .leaseGrant, .leaseCheckpoint, .leaseExpiry, .alarm, .auth,
            .memberAttributes, .clusterVersion, .configuration, .memberReport, .forget, .purge,
            .will:
            0
        }
    }

    func keyCount(_ key: ArraySlice<UInt8>, _ rangeEnd: ArraySlice<UInt8>) -> Int {
        guard !rangeEnd.isEmpty else { return 0 }
        return KeyRange(key: key, rangeEnd: rangeEnd).withPositions { tree.reader.liveCount($0) }
    }

    /// Of the comparisons, and of the deletions in both branches.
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

    /// Also of the pending changes, if the transaction writes a range: each is compared with it.
    func keyCount(ofProvisional request: borrowing LeaseTransaction) -> Int {
        guard let transaction = request.transaction else { return 0 }
        let ranges: [KeyRange] = transaction.writtenRanges
        let compared: Int = ranges.allSatisfy(\.isSingle) ? 0 : memory.wills.changedKeys.count
        return keyCount(of: transaction) + compared * ranges.count
    }

    /// Of the attached keys, and of the last wills.
    func keyCount(ofLeases ids: [Int64]) -> Int {
        ids.reduce(0) { count, id in
            let attached = leasedKeys.reader.liveCount(leads: id...id)
            guard let will = memory.wills[id] else { return count + attached }
            let transaction = will.transaction.flatMap { try? TxnRequest(decoding: $0[...]) }
            return count + attached + will.changes.count
                + (transaction.map { keyCount(of: $0) } ?? 0)
        }
    }

    /// Assumed for the values that an entry replaces, beyond as much as it writes.
    private static let replacedBytes: UInt64 = 64 << 10

    /// Whether the change history is so full that keeping this entry would remove more than `limit`
    /// old changes: even a small put can push out a large revision. This is an estimate.
    @inline(never)
    func displacesKeptChanges(moreThan limit: Int, _ entry: ArraySlice<UInt8>) -> Bool {
        let needed: UInt64 = memory.kept.byteCount + 2 * UInt64(entry.count) + Self.replacedBytes
        let room: UInt64 = rules.quotaBytes / KeptHistory.shareOfQuota
        return needed > room && mayKeep(Envelope(again: entry))
            && memory.kept.hasMore(than: limit, inOldestBytes: needed - room)
    }

    /// False for ordinary writes, which must stay inline however long the history remains full.
    private func mayKeep(_ envelope: Envelope) -> Bool {
        func isKept(_ range: KeyRange) -> Bool {
            range.isSingle ? memory.keptPrefixes.entry(for: range.start) != nil : keepsPrograms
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
        case .provisional:
            written = try? LeaseTransaction(decoding: body).transaction?.writtenRanges
        case .leaseRevoke, .leaseExpiry: return keepsPrograms || memory.willBytes > 0
        case .noop, .compact, .leaseGrant, .leaseCheckpoint, .alarm, .auth, .memberAttributes,
            .clusterVersion, .configuration, .memberReport, .forget, .purge, .will:
            return false
        }
        return written?.contains(where: isKept) ?? false
    }
}
