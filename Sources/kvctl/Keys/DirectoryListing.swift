import KVClient

/// Lists the direct children of a prefix, skipping over the keys of large subdirectories.
struct DirectoryListing {
    private static let minKeys: Int64 = 256
    /// Reading so many keys takes about as long as a round trip in a data center.
    private static let keysPerRoundTrip: Int64 = 1_000
    private static let maxKeys: Int64 = 50_000

    private var lister: DirectoryLister
    private var scan: RangeScan

    init(_ client: KVClient, prefix: [UInt8]) {
        lister = DirectoryLister(prefix: prefix)
        scan = RangeScan(
            client, KeyDirectory.keys(prefix, pageKeys: Self.minKeys), mayStream: false)
    }

    /// Passes the names to `take` in order, all read at one revision.
    mutating func read(_ take: ([UInt8]) -> Void) async throws {
        var remainingCount: Int64?
        while let pairs = try await scan.next() {
            var nameCount = 0
            for pair in pairs {
                guard let name = lister.take(Array(pair.key)) else { continue }
                take(name)
                nameCount += 1
            }
            if let directory = lister.lastDirectory, let last = pairs.last,
                last.key.starts(with: directory)
            {
                scan.skip(directory)
            }
            // Small pages pay off only if the subdirectories are large.
            let passed: Int64 = max(
                (remainingCount ?? 0) - scan.remainingCount, Int64(pairs.count))
            remainingCount = scan.remainingCount
            scan.request.limit =
                passed > Self.keysPerRoundTrip * Int64(nameCount)
                ? Self.minKeys : min(scan.request.limit * 8, Self.maxKeys)
        }
    }
}
