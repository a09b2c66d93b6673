import KVClient

/// Reads a range in key order at one revision, in pages that are sized to bound memory.
struct PairReader {
    /// The first page is small, because values may be large.
    private static let minPairs: Int64 = 32
    private static let maxPairs: Int64 = 512
    private static let wantedBytes = 1 << 20

    private let client: KVClient
    private let range: KeyRange
    private let revision: Int64

    /// - Parameter revision: 0 for the latest.
    init(_ client: KVClient, _ range: KeyRange, revision: Int64 = 0) {
        self.client = client
        self.range = range
        self.revision = revision
    }

    /// - Returns: the revision that was read.
    func read(_ take: ([Etcd.KeyValue]) async throws -> Void) async throws -> Int64 {
        var request = Etcd.RangeRequest.keys(range)
        request.revision = revision
        request.limit = Self.minPairs
        var scan = RangeScan(client, request)
        while let pairs = try await scan.next() {
            try await take(pairs)
            let byteCount = pairs.reduce(1) { $0 + $1.value.count }
            let fitting = Int64(Self.wantedBytes * pairs.count / byteCount)
            let most = min(2 * scan.request.limit, Self.maxPairs)
            scan.request.limit = min(max(fitting, Self.minPairs), most)
        }
        return scan.request.revision
    }
}
