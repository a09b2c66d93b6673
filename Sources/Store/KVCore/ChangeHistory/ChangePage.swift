import EtcdWire

/// One page of retained changes: the newest revision first, and each revision by key.
struct ChangePage {
    /// The bounds of one request, which is served on the event loop.
    struct Limits {
        var changes = 1_000
        var bytes = 1 << 20
        /// The number of tree searches. A page that exhausts them may be empty and still have a
        /// successor.
        var searches = 10_000
        var ranges = 16
    }

    /// Each change, with the version that it replaced if that is retained.
    var items: [(change: ChangeRecord, replaced: KeyValue?)] = []
    /// The start of the next page, or nil on the last page. It never reveals an unreadable key.
    var next: (revision: Int64, key: ArraySlice<UInt8>)?
}

extension Store {
    /// Lists the retained changes of the requested keys that the user may read.
    func changePage(
        _ request: ChangesRequest, by principal: Principal?,
        limits: ChangePage.Limits = ChangePage.Limits()
    ) throws(EtcdError) -> ChangePage {
        guard request.ranges.count <= limits.ranges else {
            throw .tooManyRanges(limit: limits.ranges)
        }
        let ranges = request.ranges.map { KeyRange(key: $0.key, rangeEnd: $0.rangeEnd) }
        var keys = RangeUnion(ranges.isEmpty ? [.everything] : ranges)
        if let permissions = try self.permissions(of: principal), !permissions.isRoot {
            keys = keys.intersection(permissions.readableKeys)
        }
        var limits = limits
        if request.limit > 0 { limits.changes = min(limits.changes, Int(request.limit)) }
        var scan = ChangeScan(
            changeHistory: extensionState.history.records, keys: keys, limits: limits)
        let isContinued = (1...revision).contains(request.revision)
        if isContinued {
            scan.run(from: request.revision, request.fromKey)
        } else {
            scan.run(from: revision, [])
        }
        return scan.page
    }
}

/// Fills a page. It seeks past unwanted keys, so that a revision with 100,000 of them costs one
/// search.
private struct ChangeScan {
    let changeHistory: ChangeHistory
    let keys: RangeUnion
    /// The remaining budget of the request.
    var limits: ChangePage.Limits
    var page = ChangePage()

    mutating func run(from newest: Int64, _ firstKey: ArraySlice<UInt8>) {
        guard keys.first(from: []) != nil, let oldest = changeHistory.first(from: 0)?.modRevision
        else {
            return
        }
        var revision = newest
        var key = firstKey
        while revision >= oldest, read(revision, from: key), revision > oldest {
            revision = self.revision(before: revision, oldest: oldest)
            key = []
        }
    }

    /// Adds the changes of one revision. Returns false if the page is full.
    private mutating func read(_ revision: Int64, from start: ArraySlice<UInt8>) -> Bool {
        var from = start
        while let wanted = keys.first(from: from) {
            guard limits.searches > 0 else {
                // `from` may be the name of an unreadable key; the start of a wanted range is not.
                page.next = (revision, wanted)
                return false
            }
            guard let record = first(in: revision, from: wanted) else { return true }
            from = record.withKey(ChangeRecordKey.key)[...]
            guard keys.contains(from) else { continue }
            guard limits.changes > 0, limits.bytes > 0 else {
                page.next = (revision, from)
                return false
            }
            let change = ChangeRecord(record)
            let replaced = changeHistory.replaced(by: change)
            page.items.append((change, replaced))
            limits.changes -= 1
            limits.bytes -= record.keyLength + record.valueLength + (replaced?.value.count ?? 0)
            from.append(0)
        }
        return true
    }

    private mutating func first(in revision: Int64, from key: ArraySlice<UInt8>) -> VersionStorage?
    {
        limits.searches -= 1
        var first: VersionStorage?
        ChangeRecordKey.escaped(key).withUnsafeBytes { place in
            changeHistory.byRevision.reader.scan(from: TreePosition(lead: revision, bytes: place)) {
                if $0.modRevision == revision { first = $0 }
                return false
            }
        }
        return first
    }

    /// The newest earlier revision with a change. The tree only scans forwards, so this is an
    /// exponential search followed by a binary one.
    private mutating func revision(before end: Int64, oldest: Int64) -> Int64 {
        var found = oldest
        var end = end
        var step = Int64(1)
        while found + 1 < end {
            let probe = max(end - step, found + (end - found) / 2)
            limits.searches -= 1
            if let revision = changeHistory.first(from: probe)?.modRevision, revision < end {
                found = revision
            } else {
                end = probe
                step = min(step, .max / 2) * 2
            }
        }
        return found
    }
}
