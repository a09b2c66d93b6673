import MartletByteCoding

/// A reader for the bbolt database in an etcd snapshot: two meta pages, a B+tree of buckets, and a
/// B+tree for the contents of each bucket.
///
/// All integers are little-endian.
///
/// - Page header: ID u64, flags u16, count u16, overflow u32 (the number of additional pages).
/// - Meta page, after the header: magic u32, version u32, page size u32, flags u32, root bucket
///   (root page u64, sequence u64), free list page u64, page count u64, transaction u64, and the
///   FNV-1a hash of these fields u64.
/// - Branch element: offset u32, key length u32, page u64.
/// - Leaf element: flags u32, offset u32, key length u32, value length u32.
///
/// Offsets are relative to the element. A small bucket is stored inline: its only page follows its
/// header in a leaf of the root tree.
struct BoltFile {
    /// Reads a byte range of the file into a buffer, which is resized to exactly `byteCount`.
    typealias Read = (
        _ offset: Int, _ byteCount: Int, _ buffer: inout [UInt8]
    ) throws(EtcdBackupError) -> Void
    /// Receives an element's bucket, key, value and file offset.
    typealias Visit = (
        _ bucket: [UInt8], _ key: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>, _ offset: Int
    ) throws(EtcdBackupError) -> Void

    enum Layout {
        static let magic: UInt32 = 0xED0C_DAED
        static let version: UInt32 = 2
        static let pageHeaderBytes = 16
        static let metaBytes = 64
        static let elementBytes = 16
        static let branchFlag: UInt16 = 0x01
        static let leafFlag: UInt16 = 0x02
        static let metaFlag: UInt16 = 0x04
        static let freeListFlag: UInt16 = 0x10
        static let bucketFlag: UInt32 = 0x01
        static let bucketHeaderBytes = 16
        /// The free list page ID of a database that does not persist its free list, such as etcd's.
        static let noFreeList = UInt64.max
        /// Marks a count that does not fit into 16 bits and is stored after the page header.
        static let extendedCountMarker = 0xFFFF
        static let pageBytes = [512, 1_024, 2_048, 4_096, 8_192, 16_384, 32_768, 65_536]

        /// Returns the FNV-1a hash of a meta page's other fields.
        static func metaChecksum(_ fields: ArraySlice<UInt8>) -> UInt64 {
            fields.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
        }
    }

    /// The maximum size of a page including its overflow pages. An overflowing leaf has at most
    /// four elements, so this is far above the largest value that can be imported.
    static let maximumNodeBytes = 256 << 20
    /// The maximum depth of a tree. A branch has at least two children.
    static let maximumDepth = 40

    private let read: Read
    private let pageBytes: Int
    private let pageCount: UInt64
    private let root: UInt64
    /// A bitmap of the free and visited pages, which detects a page that is referenced twice.
    private var claimedPages: [UInt64]

    /// Reads the meta pages and the free list.
    init(byteCount: Int, read: @escaping Read) throws(EtcdBackupError) {
        self.read = read
        let meta = try Meta.newest(byteCount: byteCount, read)
        pageBytes = meta.pageBytes
        pageCount = meta.pageCount
        root = meta.root
        let (expected, isTooLarge) = Int(clamping: pageCount).multipliedReportingOverflow(
            by: pageBytes)
        guard !isTooLarge, expected <= byteCount else {
            throw .truncated(byteCount: byteCount, expected: isTooLarge ? .max : expected)
        }
        claimedPages = [UInt64](repeating: 0, count: Int(pageCount) / 64 + 1)
        try claim(0...1)
        if meta.freeList != Layout.noFreeList { try readFreeList(meta.freeList) }
    }

    /// Visits all buckets and their elements in key order. Call this only once.
    mutating func visitAll(
        bucket begin: ([UInt8]) -> Void, _ visit: Visit
    ) throws(EtcdBackupError) {
        try walk(root, depth: 0) {
            (file, page, element) throws(EtcdBackupError) in
            let name = Array(page.bytes[element.key])
            guard element.isBucket, element.value.count >= Layout.bucketHeaderBytes else {
                throw page.damage("the root bucket has an element that is not a bucket")
            }
            begin(name)
            let root = page.bytes.integer(UInt64.self, at: element.value.lowerBound)
            let visitOne = {
                (_: inout BoltFile, page: Page, element: Element)
                    throws(EtcdBackupError) in
                guard !element.isBucket else { throw page.damage("unexpected nested bucket") }
                try visit(
                    name, page.bytes[element.key], page.bytes[element.value],
                    page.offset + element.key.lowerBound)
            }
            if root != 0 {
                try file.walk(root, depth: 0, visitOne)
            } else {
                let place = element.value.dropFirst(Layout.bucketHeaderBytes)
                let inner = try Page(
                    Array(page.bytes[place]), offset: page.offset + place.lowerBound)
                guard inner.isLeaf else { throw inner.damage("an inline bucket has no leaf page") }
                var last: [UInt8] = []
                try file.visit(inner, &last, visitOne)
            }
        }
    }

    // MARK: Pages

    /// A page including its overflow pages.
    private struct Page {
        let bytes: [UInt8]
        /// The page's offset in the file.
        let offset: Int
        let flags: UInt16
        let count: Int

        init(_ bytes: [UInt8], offset: Int) throws(EtcdBackupError) {
            guard bytes.count >= Layout.pageHeaderBytes else {
                throw .damaged(offset: offset, reason: "a page is truncated")
            }
            self.bytes = bytes
            self.offset = offset
            flags = bytes.integer(at: 8)
            count = Int(bytes.integer(UInt16.self, at: 10))
        }

        var isLeaf: Bool { flags == Layout.leafFlag }
        var isBranch: Bool { flags == Layout.branchFlag }

        func damage(_ reason: String) -> EtcdBackupError {
            .damaged(offset: offset, reason: reason)
        }

        /// Returns the range of `byteCount` bytes at an offset relative to an element.
        func range(
            _ element: Int, _ offset: Int, _ byteCount: Int
        ) throws(EtcdBackupError) -> Range<Int> {
            // Each term is below 2^32, so the sum cannot overflow.
            guard element + offset + byteCount <= bytes.count else {
                throw damage("an element extends beyond its page")
            }
            return element + offset..<element + offset + byteCount
        }

        /// Returns the offset of an element's header in the page.
        func start(of index: Int) throws(EtcdBackupError) -> Int {
            let start = Layout.pageHeaderBytes + index * Layout.elementBytes
            guard start + Layout.elementBytes <= bytes.count else {
                throw damage("the page declares \(count) elements but has space for \(index)")
            }
            return start
        }

        func leafElement(_ index: Int) throws(EtcdBackupError) -> Element {
            let start = try start(of: index)
            let keyBytes = Int(bytes.integer(UInt32.self, at: start + 8))
            let key = try range(start, Int(bytes.integer(UInt32.self, at: start + 4)), keyBytes)
            return Element(
                isBucket: bytes.integer(UInt32.self, at: start) & Layout.bucketFlag != 0, key: key,
                value: try range(
                    key.upperBound, 0, Int(bytes.integer(UInt32.self, at: start + 12))))
        }

        func child(_ index: Int) throws(EtcdBackupError) -> UInt64 {
            bytes.integer(at: try start(of: index) + 8)
        }
    }

    private struct Element {
        let isBucket: Bool
        let key: Range<Int>
        let value: Range<Int>
    }

    /// Reads a page and its overflow pages, none of which may be free or already visited.
    private mutating func page(_ id: UInt64) throws(EtcdBackupError) -> Page {
        guard id > 1, id < pageCount else {
            throw .damaged(offset: 0, reason: "invalid reference to page \(id) of \(pageCount)")
        }
        let offset = Int(id) * pageBytes
        var bytes: [UInt8] = []
        try read(offset, pageBytes, &bytes)
        guard bytes.integer(UInt64.self, at: 0) == id else {
            throw .damaged(offset: offset, reason: "page \(id) has a wrong page ID")
        }
        let overflow = UInt64(bytes.integer(UInt32.self, at: 12))
        guard overflow < pageCount - id else {
            throw .damaged(offset: offset, reason: "page \(id) extends beyond the last page")
        }
        try claim(id...id + overflow)
        if overflow > 0 {
            let byteCount = (Int(overflow) + 1) * pageBytes
            guard byteCount <= Self.maximumNodeBytes else {
                throw .tooLarge(offset: offset, reason: "a page has \(byteCount) bytes")
            }
            try read(offset, byteCount, &bytes)
        }
        return try Page(bytes, offset: offset)
    }

    private mutating func claim(_ pages: ClosedRange<UInt64>) throws(EtcdBackupError) {
        for page in pages {
            let word = Int(page / 64)
            let bit = UInt64(1) << (page % 64)
            guard claimedPages[word] & bit == 0 else {
                throw .damaged(
                    offset: Int(page) * pageBytes,
                    reason: "page \(page) is used twice, or is both free and in use")
            }
            claimedPages[word] |= bit
        }
    }

    private mutating func readFreeList(_ id: UInt64) throws(EtcdBackupError) {
        let page = try page(id)
        guard page.flags == Layout.freeListFlag else {
            throw page.damage("expected a free list page")
        }
        var count = page.count
        var start = Layout.pageHeaderBytes
        if count == Layout.extendedCountMarker, page.bytes.count >= start + 8 {
            count = Int(clamping: page.bytes.integer(UInt64.self, at: start))
            start += 8
        }
        guard count <= (page.bytes.count - start) / 8 else {
            throw page.damage("the free list is truncated")
        }
        for index in 0..<count {
            let free = page.bytes.integer(UInt64.self, at: start + index * 8)
            guard free > 1, free < pageCount else {
                throw page.damage("the free list has invalid page \(free) of \(pageCount)")
            }
            try claim(free...free)
        }
    }

    // MARK: Trees

    private typealias VisitElement = (
        inout BoltFile, Page, Element
    ) throws(EtcdBackupError) -> Void

    private mutating func walk(
        _ root: UInt64, depth: Int, _ body: VisitElement
    ) throws(EtcdBackupError) {
        var last: [UInt8] = []
        try walk(root, depth: depth, &last, body)
    }

    private mutating func walk(
        _ id: UInt64, depth: Int, _ last: inout [UInt8], _ body: VisitElement
    ) throws(EtcdBackupError) {
        let page = try page(id)
        if page.isLeaf { return try visit(page, &last, body) }
        guard page.isBranch, depth < Self.maximumDepth else {
            throw page.damage("page \(id) is not a valid tree node")
        }
        for index in 0..<page.count {
            try walk(page.child(index), depth: depth + 1, &last, body)
        }
    }

    /// Visits the elements of a leaf, and checks that each key sorts after `last`.
    private mutating func visit(
        _ page: Page, _ last: inout [UInt8], _ body: VisitElement
    ) throws(EtcdBackupError) {
        for index in 0..<page.count {
            let element = try page.leafElement(index)
            let key = page.bytes[element.key]
            guard !key.isEmpty, last.lexicographicallyPrecedes(key) else {
                throw page.damage("keys are not in order")
            }
            last.removeAll(keepingCapacity: true)
            last.append(contentsOf: key)
            try body(&self, page, element)
        }
    }
}

/// The fields of a meta page.
private struct Meta {
    let pageBytes: Int
    let root: UInt64
    let freeList: UInt64
    let pageCount: UInt64
    let transaction: UInt64

    /// Returns the valid meta page with the later transaction, as bbolt does.
    static func newest(
        byteCount: Int, _ read: BoltFile.Read
    ) throws(EtcdBackupError) -> Meta {
        var found: Meta?
        var failure: EtcdBackupError?
        // The first meta page has the page size. It may be damaged, so look for the second one at
        // the offset of every possible page size.
        for offset in [0] + BoltFile.Layout.pageBytes {
            let end = offset + BoltFile.Layout.pageHeaderBytes + BoltFile.Layout.metaBytes
            guard end <= byteCount else { break }
            var bytes: [UInt8] = []
            try read(offset, end - offset, &bytes)
            do throws(EtcdBackupError) {
                let meta = try Meta(bytes, offset: offset)
                guard offset == 0 || offset == meta.pageBytes else { continue }
                let newest = found?.transaction ?? 0
                if meta.transaction >= newest { found = meta }
            } catch {
                // Only the first meta page has a known offset, so only its error is meaningful.
                if offset == 0 { failure = error }
            }
        }
        guard let found else { throw failure ?? .notAnEtcdDatabase }
        return found
    }

    private init(_ bytes: [UInt8], offset: Int) throws(EtcdBackupError) {
        let start = BoltFile.Layout.pageHeaderBytes
        guard bytes.integer(UInt32.self, at: start) == BoltFile.Layout.magic else {
            throw .notAnEtcdDatabase
        }
        let end: Int = start + BoltFile.Layout.metaBytes - 8
        guard BoltFile.Layout.metaChecksum(bytes[start..<end]) == bytes.integer(at: end) else {
            throw .damaged(offset: offset, reason: "a meta page does not match its checksum")
        }
        let version = bytes.integer(UInt32.self, at: start + 4)
        guard version == BoltFile.Layout.version else { throw .unsupportedVersion(version) }
        pageBytes = Int(bytes.integer(UInt32.self, at: start + 8))
        guard BoltFile.Layout.pageBytes.contains(pageBytes) else {
            throw .damaged(offset: offset, reason: "invalid page size \(pageBytes)")
        }
        root = bytes.integer(at: start + 16)
        freeList = bytes.integer(at: start + 32)
        pageCount = bytes.integer(at: start + 40)
        transaction = bytes.integer(at: start + 48)
        guard pageCount > 2, pageCount <= UInt64(Int.max) >> 16 else {
            throw .damaged(offset: offset, reason: "invalid page count \(pageCount)")
        }
    }
}
