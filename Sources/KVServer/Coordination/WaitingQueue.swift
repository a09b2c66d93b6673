import EtcdWire

/// The keys of those who want a lock, or to lead: `NAME/LEASE`, the lease in hexadecimal. The key that was
/// created first is at the front. Programs that keep the queue themselves, as etcd's Go client does, stand
/// in the same one.
struct WaitingQueue {
    let name: ArraySlice<UInt8>

    func key(of lease: Int64) -> [UInt8] {
        name + [Self.separator]
            + Array(String(UInt64(bitPattern: lease), radix: 16).utf8)
    }

    private static let separator = UInt8(ascii: "/")

    private var start: ArraySlice<UInt8> { name + [Self.separator] }
    private var end: ArraySlice<UInt8> { name + [Self.separator + 1] }

    /// Comparisons that always hold, but are denied if the caller cannot see the whole queue. A range
    /// omits staged values that the caller may not read, so two callers could both be at the front.
    var visibilityChecks: [Compare] {
        guard start.starts(with: ReservedKeys.start) else { return [] }
        var check: Compare = Compare()
        (check.key, check.rangeEnd) = (start, end)
        (check.target, check.result, check.operand) = (.version, .greater, .version(-1))
        return [check]
    }

    /// Reads who is at the front.
    var front: RangeRequest { edge(.ascend) }

    /// Reads who stands right before a place that was taken at a revision.
    func predecessor(ofPlaceAt revision: Int64) -> RangeRequest {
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

    /// Hears of everybody who joins, and of what they say of themselves.
    var arrivals: WatchCreateRequest {
        var request = WatchCreateRequest()
        request.key = start
        request.rangeEnd = end
        request.filters = .noDelete
        return request
    }
}

extension WatchCreateRequest {
    /// Hears of one key.
    init(key: ArraySlice<UInt8>, filters: WatchFilters = []) {
        self.init()
        self.key = key
        self.filters = filters
    }
}

extension RangeRequest {
    /// Reads one key.
    init(key: ArraySlice<UInt8>) {
        self.init()
        self.key = key
    }
}
