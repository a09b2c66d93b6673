import KVClient

/// Lists the direct children of a prefix, skipping over the keys of large subdirectories.
struct FolderListing {
    private static let fewestKeys: Int64 = 256
    private static let mostKeys: Int64 = 50_000

    private var lister: FolderLister
    private var scan: RangeScan

    init(_ client: KVClient, prefix: [UInt8]) {
        lister = FolderLister(prefix: prefix)
        scan = RangeScan(client, Folder.keys(prefix, pageKeys: Self.fewestKeys))
    }

    /// Passes the names to `take` in order, all read at one revision.
    mutating func read(_ take: ([UInt8]) -> Void) async throws {
        while let pairs = try await scan.next() {
            var nameCount = 0
            for pair in pairs {
                guard let name = lister.take(Array(pair.key)) else { continue }
                take(name)
                nameCount += 1
            }
            if let folder = lister.lastFolder, let last = pairs.last, last.key.starts(with: folder)
            {
                scan.skip(folder)
            }
            let isMostlyFolders = pairs.count > 8 * nameCount
            scan.request.limit =
                isMostlyFolders ? Self.fewestKeys : min(scan.request.limit * 4, Self.mostKeys)
        }
    }
}
