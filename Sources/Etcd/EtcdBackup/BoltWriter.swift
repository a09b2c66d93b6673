import MartletByteCoding

/// Encodes a bbolt database from front to back; `BoltFile` describes the format.
///
/// The file has two meta pages, an empty free list, each bucket's tree, and the root tree. The meta
/// pages name the root and the page count, so all trees are laid out before the first byte.
struct BoltWriter {
    private typealias Layout = BoltFile.Layout

    private static let freeListPage: Int = 2

    /// The root tree is last.
    private var trees: [BoltTree] = []
    private var isStarted: Bool = false
    private var nextTree: Int = 0
    private var nextNode: Int = 0

    init(buckets: [(name: String, elements: any BoltElements)]) {
        var page: Int = Self.freeListPage + 1
        var headers: [(key: [UInt8], value: [UInt8])] = []
        for bucket in buckets {
            let tree = BoltTree(bucket.elements, firstPage: page)
            var header = [UInt8](repeating: 0, count: Layout.bucketHeaderBytes)
            header.store(littleEndian: UInt64(tree.rootPage), at: 0)
            headers.append((Array(bucket.name.utf8), header))
            trees.append(tree)
            page = tree.endPage
        }
        trees.append(BoltTree(BoltPairs(headers), firstPage: page, holdsBuckets: true))
    }

    private var root: BoltTree { trees[trees.count - 1] }

    /// The size of the whole database.
    var byteCount: Int { root.endPage * BoltTree.pageBytes }

    /// Returns whole nodes until they reach `minimumBytes`, or nil after the last one.
    mutating func next(minimumBytes: Int) -> [UInt8]? {
        guard nextTree < trees.count else { return nil }
        var out: [UInt8] = []
        out.reserveCapacity(minimumBytes + BoltTree.pageBytes)
        if !isStarted {
            isStarted = true
            for page in 0..<Self.freeListPage { appendMeta(page, to: &out) }
            BoltTree.appendPage(Self.freeListPage, flags: Layout.freeListFlag, to: &out) { _ in }
        }
        repeat {
            trees[nextTree].appendNode(nextNode, to: &out)
            nextNode += 1
            if nextNode == trees[nextTree].nodeCount {
                nextTree += 1
                nextNode = 0
            }
        } while out.count < minimumBytes && nextTree < trees.count
        return out
    }

    private func appendMeta(_ page: Int, to out: inout [UInt8]) {
        BoltTree.appendPage(page, flags: Layout.metaFlag, to: &out) { out in
            let start: Int = out.count
            let flags: UInt32 = 0
            let sequence: Int = 0
            let transaction: Int = page
            for field in [Layout.magic, Layout.version, UInt32(BoltTree.pageBytes), flags] {
                out.append(littleEndian: field)
            }
            for field in [root.rootPage, sequence, Self.freeListPage, root.endPage, transaction] {
                out.append(littleEndian: UInt64(field))
            }
            out.append(littleEndian: Layout.metaChecksum(out[start...]))
        }
    }
}
