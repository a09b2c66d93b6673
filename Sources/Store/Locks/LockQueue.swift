import EtcdWire

/// The queue of a lock or election. Its keys have the form `NAME/LEASE`, with the lease in
/// hexadecimal, and the oldest key is at the front. Clients that implement locks themselves, like
/// etcd's Go client, share the same queue.
package struct LockQueue {
    let name: ArraySlice<UInt8>

    package init(name: ArraySlice<UInt8>) { self.name = name }

    package func key(of lease: Int64) -> [UInt8] {
        name + [Self.separator]
            + Array(String(UInt64(bitPattern: lease), radix: 16).utf8)
    }

    private static let separator = UInt8(ascii: "/")

    private var start: ArraySlice<UInt8> { name + [Self.separator] }
    private var end: ArraySlice<UInt8> { name + [Self.separator + 1] }

    /// Comparisons that always hold, but are denied if the caller cannot see the whole queue. A
    /// range omits staged values that the caller may not read, so two callers could both be at the
    /// front.
    package var visibilityChecks: [Compare] {
        guard start.starts(with: ReservedKeys.start) else { return [] }
        var check = Compare()
        check.key = start
        check.rangeEnd = end
        check.target = .version
        check.result = .greater
        check.operand = .version(-1)
        return [check]
    }

    /// A comparison that holds if the key created at `revision` has no predecessor.
    func hasNoKey(createdBefore revision: Int64) -> Compare {
        var check = Compare()
        check.key = start
        check.rangeEnd = end
        check.target = .create
        check.result = .greater
        check.operand = .createRevision(revision - 1)
        return check
    }

    /// A range request for the key at the front.
    package var front: RangeRequest { edge(.ascend) }

    /// Returns a range request for the last key created before `revision`.
    func predecessor(ofKeyCreatedAt revision: Int64) -> RangeRequest {
        var request = edge(.descend)
        request.maxCreateRevision = revision - 1
        request.keysOnly = true
        return request
    }

    private func edge(_ order: SortOrder) -> RangeRequest {
        var request = RangeRequest()
        request.key = start
        request.rangeEnd = end
        request.sortOrder = order
        request.sortTarget = .create
        request.limit = 1
        return request
    }

    /// A watch for new waiters and for changes of their values.
    package var arrivals: WatchCreateRequest {
        var request = WatchCreateRequest()
        request.key = start
        request.rangeEnd = end
        request.filters = .noDelete
        return request
    }
}

extension WatchCreateRequest {
    /// Creates a watch on a single key.
    package init(key: ArraySlice<UInt8>, filters: WatchFilters = []) {
        self.init()
        self.key = key
        self.filters = filters
    }
}

extension TxnRequest {
    package init(
        if conditions: [Compare], then success: [RequestOperation],
        else failure: [RequestOperation] = []
    ) {
        self.init()
        self.compare = conditions
        self.success = success
        self.failure = failure
    }
}

extension RangeRequest {
    /// Creates a request for a single key.
    package init(key: ArraySlice<UInt8>) {
        self.init()
        self.key = key
    }
}
