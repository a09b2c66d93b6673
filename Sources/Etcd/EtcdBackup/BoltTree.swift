import MartletByteCoding

/// The elements of a bucket, in ascending order of their keys.
protocol BoltElements {
    var count: Int { get }

    /// Returns the numbers of bytes that `appendKey` and `appendValue` append.
    func sizes(of index: Int) -> (key: Int, value: Int)
    func appendKey(of index: Int, to out: inout [UInt8])
    func appendValue(of index: Int, to out: inout [UInt8])
}

/// The elements of a small bucket, held in memory.
struct BoltPairs: BoltElements {
    private let pairs: [(key: [UInt8], value: [UInt8])]

    init(_ pairs: [(key: [UInt8], value: [UInt8])]) {
        self.pairs = pairs.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }

    var count: Int { pairs.count }

    func sizes(of index: Int) -> (key: Int, value: Int) {
        (pairs[index].key.count, pairs[index].value.count)
    }

    func appendKey(of index: Int, to out: inout [UInt8]) { out += pairs[index].key }

    func appendValue(of index: Int, to out: inout [UInt8]) { out += pairs[index].value }
}

/// The layout of one B+tree on consecutive pages: the leaves, then each level of branches. It is
/// computed from the elements' sizes alone, and encodes any node on demand.
struct BoltTree {
    private typealias Layout = BoltFile.Layout

    /// A page with its overflow pages.
    private struct Node {
        let page: Int
        let pageCount: Int
        /// Indexes of elements for a leaf, and of nodes for a branch.
        let children: Range<Int>
        /// The index of the smallest element under the node.
        let firstElement: Int
    }

    static let pageBytes: Int = 4_096
    /// A node takes overflow pages until at most this fraction of it is unused. Otherwise values of
    /// just over half a page would double the file, which counts against etcd's quota.
    private static let unusedDivisor: Int = 8

    private let elements: any BoltElements
    private let elementFlags: UInt32
    private var nodes: [Node] = []
    private var leafCount: Int = 0
    /// The first page after the tree.
    private(set) var endPage: Int

    /// - Parameter holdsBuckets: Whether this is the root tree, whose values name other trees.
    init(_ elements: any BoltElements, firstPage: Int, holdsBuckets: Bool = false) {
        self.elements = elements
        elementFlags = holdsBuckets ? Layout.bucketFlag : 0
        endPage = firstPage
        addLevel(over: 0..<elements.count, minimumChildren: 1) { index in
            let sizes: (key: Int, value: Int) = elements.sizes(of: index)
            return (sizes.key + sizes.value, index)
        }
        leafCount = nodes.count
        var level: Range<Int> = nodes.indices
        while level.count > 1 {
            let firstElements: [Int] = nodes[level].map(\.firstElement)
            // bbolt panics when it deletes under a branch that has one child.
            addLevel(over: level, minimumChildren: 2) { [start = level.lowerBound] index in
                let element: Int = firstElements[index - start]
                return (elements.sizes(of: element).key, element)
            }
            level = level.upperBound..<nodes.count
        }
    }

    var nodeCount: Int { nodes.count }
    var rootPage: Int { nodes[nodes.count - 1].page }

    /// Groups children into nodes. Without children, it adds an empty node.
    private mutating func addLevel(
        over children: Range<Int>, minimumChildren: Int,
        _ describe: (Int) -> (byteCount: Int, firstElement: Int)
    ) {
        var start: Int = children.lowerBound
        var usedBytes: Int = Layout.pageHeaderBytes
        var firstElement: Int = 0
        for index in children {
            let child: (byteCount: Int, firstElement: Int) = describe(index)
            let addedBytes: Int = Layout.elementBytes + child.byteCount
            let capacity: Int = Self.pageCount(for: usedBytes) * Self.pageBytes
            if usedBytes + addedBytes > capacity,
                capacity - usedBytes <= capacity / Self.unusedDivisor,
                min(index - start, children.upperBound - index) >= minimumChildren
            {
                addNode(start..<index, byteCount: usedBytes, firstElement: firstElement)
                start = index
                usedBytes = Layout.pageHeaderBytes
            }
            if index == start { firstElement = child.firstElement }
            usedBytes += addedBytes
        }
        addNode(start..<children.upperBound, byteCount: usedBytes, firstElement: firstElement)
    }

    private mutating func addNode(_ children: Range<Int>, byteCount: Int, firstElement: Int) {
        let pageCount: Int = Self.pageCount(for: byteCount)
        nodes.append(
            Node(
                page: endPage, pageCount: pageCount, children: children, firstElement: firstElement)
        )
        endPage += pageCount
    }

    private static func pageCount(for byteCount: Int) -> Int {
        (byteCount + pageBytes - 1) / pageBytes
    }

    // MARK: Encoding

    /// Appends a page and its overflow pages. `body` appends what follows the header.
    static func appendPage(
        _ page: Int, flags: UInt16, elementCount: Int = 0, pageCount: Int = 1,
        to out: inout [UInt8], _ body: (inout [UInt8]) -> Void
    ) {
        let end: Int = out.count + pageCount * pageBytes
        out.append(littleEndian: UInt64(page))
        out.append(littleEndian: flags)
        out.append(littleEndian: UInt16(elementCount))
        out.append(littleEndian: UInt32(pageCount - 1))
        body(&out)
        precondition(out.count <= end, "a node must fit into the pages that were measured for it")
        out += [UInt8](repeating: 0, count: end - out.count)
    }

    /// Appends a node's pages. Nodes are numbered in the order of their pages.
    func appendNode(_ number: Int, to out: inout [UInt8]) {
        let node: Node = nodes[number]
        let isLeaf: Bool = number < leafCount
        Self.appendPage(
            node.page, flags: isLeaf ? Layout.leafFlag : Layout.branchFlag,
            elementCount: node.children.count, pageCount: node.pageCount, to: &out
        ) { out in
            var header: Int = out.count
            out += [UInt8](repeating: 0, count: node.children.count * Layout.elementBytes)
            for child in node.children {
                if isLeaf {
                    appendElement(child, header: header, to: &out)
                } else {
                    appendReference(nodes[child], header: header, to: &out)
                }
                header += Layout.elementBytes
            }
        }
    }

    /// Appends a leaf element's key and value, and fills in its header.
    private func appendElement(_ index: Int, header: Int, to out: inout [UInt8]) {
        let keyStart: Int = out.count
        elements.appendKey(of: index, to: &out)
        let valueStart: Int = out.count
        elements.appendValue(of: index, to: &out)
        out.store(littleEndian: elementFlags, at: header)
        out.store(littleEndian: UInt32(keyStart - header), at: header + 4)
        out.store(littleEndian: UInt32(valueStart - keyStart), at: header + 8)
        out.store(littleEndian: UInt32(out.count - valueStart), at: header + 12)
    }

    /// Appends a branch element's key, and fills in its header.
    private func appendReference(_ child: Node, header: Int, to out: inout [UInt8]) {
        let keyStart: Int = out.count
        elements.appendKey(of: child.firstElement, to: &out)
        out.store(littleEndian: UInt32(keyStart - header), at: header)
        out.store(littleEndian: UInt32(out.count - keyStart), at: header + 4)
        out.store(littleEndian: UInt64(child.page), at: header + 8)
    }
}
