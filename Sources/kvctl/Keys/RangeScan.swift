import FoundationEssentials
import KVClient

/// Reads a range in pages, all at one revision.
struct RangeScan {
    private let client: KVClient
    private var isAtEnd: Bool = false
    /// The next request; its limit may be changed between pages.
    var request: Etcd.RangeRequest

    init(_ client: KVClient, _ request: Etcd.RangeRequest) {
        precondition(request.limit > 0, "paging requires a limit above 0")
        self.client = client
        self.request = request
    }

    /// The next page, which is never empty; nil at the end.
    mutating func next() async throws(KVClientError) -> [Etcd.KeyValue]? {
        guard !isAtEnd else { return nil }
        let page = try await client.range(request)
        if request.revision == 0 { request.revision = page.header.revision }
        isAtEnd = !page.more
        guard let last = page.kvs.last else { return nil }
        request.key = last.key + [0]
        return page.kvs
    }

    /// Continues after all keys with this prefix, which the last key that was read must have.
    mutating func skip(_ prefix: [UInt8]) {
        let next = KeyRange.prefixEnd(prefix)
        request.key = Data(next)
        // `\0` means that there is no upper bound.
        let isInside =
            request.rangeEnd == Data([0]) || next.lexicographicallyPrecedes(request.rangeEnd)
        if next == [0] || !isInside { isAtEnd = true }
    }
}
