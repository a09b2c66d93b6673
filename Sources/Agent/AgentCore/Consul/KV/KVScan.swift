import FoundationEssentials
import KVClient

/// Plans the pages in which a range is read. Performs no I/O.
///
/// For a listing with a separator, it skips the rest of the subtree in which a page ends, because
/// one key proves its name.
struct KVScan {
    private static let pageKeys: Int64 = 1_000
    /// About the number of keys that cost as much as a request. Larger subtrees are worth one each.
    private static let keysPerRequest: Int64 = 128
    private static let seekKeys: Int64 = 4

    /// The next page; nil at the end.
    private(set) var request: Etcd.RangeRequest?
    private(set) var pairs: [Etcd.KeyValue] = []
    /// The number of keys in the range, including those that are skipped.
    private(set) var count: Int64 = 0
    private let listing: KVListing
    /// Subtrees that are read whole.
    private var kept: Set<[UInt8]> = []
    /// The keys from the start of the last page to the end of the range, and that page's names.
    private var last: (remaining: Int64, nameCount: Int)?

    init(_ range: KeyRange, keysOnly: Bool = false, listing: KVListing = KVListing(prefix: [])) {
        var first: Etcd.RangeRequest = .keys(range)
        first.keysOnly = keysOnly
        first.limit = listing.separator.isEmpty ? Self.pageKeys : Self.keysPerRequest
        request = first
        self.listing = listing
    }

    /// Makes the scan read these keys, if they exist.
    mutating func keep(_ keys: some Sequence<Data>) {
        guard !listing.separator.isEmpty else { return }
        kept.formUnion(keys.compactMap(listing.subtree))
    }

    /// Takes the response to `request`.
    mutating func take(_ page: Etcd.RangeResponse) {
        if pairs.isEmpty {
            (pairs, count) = (page.kvs, page.count)
            if page.more, listing.separator.isEmpty { pairs.reserveCapacity(Int(count)) }
        } else {
            pairs += page.kvs
        }
        guard var next = request.take(), page.more, let key = page.kvs.last?.key else { return }
        next.key = key + [0]
        next.limit = Self.pageKeys
        let previous: (remaining: Int64, nameCount: Int)? = last.take()
        if let subtree = listing.subtree(of: key), !kept.contains(subtree) {
            let end: [UInt8] = KeyRange.prefixEnd(subtree)
            // `\0` means that there is no upper bound.
            guard end != [0],
                next.rangeEnd == Data([0]) || end.lexicographicallyPrecedes(next.rangeEnd)
            else { return }
            next.key = Data(end)
            let nameCount: Int = listing.names(of: page.kvs.lazy.map { $0.key }).count
            let keysPerName: Int64 =
                previous.map { ($0.remaining - page.count) / Int64($0.nameCount) }
                ?? Int64(page.kvs.count / nameCount)
            if keysPerName >= Self.keysPerRequest { next.limit = Self.seekKeys }
            last = (page.count, nameCount)
        }
        request = next
    }
}
