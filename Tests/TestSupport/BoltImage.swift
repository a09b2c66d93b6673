/// Builds small bbolt databases, the format of etcd's backups.
public struct BoltImage {
    /// A bucket's name and its elements in key order.
    public typealias Bucket = (name: String, elements: [(key: [UInt8], value: [UInt8])])

    /// The page size. It is small, so that little data produces branch and overflow pages.
    public static let pageBytes = 512
    /// The page ID that marks a database without a free list.
    public static let noFreeList = UInt64.max

    private var pages: [[UInt8]] = [[], []]

    /// Encodes a database with these buckets.
    ///
    /// - Parameters:
    ///   - freePages: The number of pages in the free list, or nil for no free list.
    ///   - leafElements: The number of elements per leaf page.
    public static func bytes(
        _ buckets: [Bucket], freePages: Int? = nil, leafElements: Int = 3
    ) -> [UInt8] {
        var image = BoltImage()
        var freeList = noFreeList
        if let freePages {
            freeList = UInt64(image.pages.count)
            let first = freeList + 1
            image.add(
                flags: 0x10, count: freePages,
                (0..<freePages).flatMap { bigToLittle(first + UInt64($0), 8) })
            for _ in 0..<freePages {
                image.pages.append([UInt8](repeating: 0xAB, count: pageBytes))
            }
        }
        let roots = buckets.map { bucket -> (key: [UInt8], value: [UInt8]) in
            let root = image.addTree(bucket.elements, leafElements)
            return (Array(bucket.name.utf8), bigToLittle(root, 8) + bigToLittle(0, 8))
        }
        let root = image.addLeaf(roots, flags: 1)
        for index in 0...1 {
            image.pages[index] = meta(
                index, root: root, freeList: freeList, pageCount: UInt64(image.pages.count))
        }
        return image.pages.flatMap(\.self)
    }

    /// Recomputes the checksums of both meta pages.
    public static func seal(_ bytes: inout [UInt8]) {
        for start in [16, pageBytes + 16] where bytes.count >= start + 64 {
            var hash: UInt64 = 0xcbf2_9ce4_8422_2325
            for byte in bytes[start..<start + 56] {
                hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3
            }
            bytes.replaceSubrange(start + 56..<start + 64, with: bigToLittle(hash, 8))
        }
    }

    private static func meta(
        _ index: Int, root: UInt64, freeList: UInt64, pageCount: UInt64
    ) -> [UInt8] {
        var page = bigToLittle(UInt64(index), 8) + bigToLittle(4, 2) + bigToLittle(0, 6)
        for (number, byteCount) in [
            (0xED0C_DAED, 4), (2, 4), (UInt64(pageBytes), 4), (0, 4), (root, 8), (0, 8),
            (freeList, 8), (pageCount, 8), (UInt64(9 - index), 8), (0, 8),
        ] { page += bigToLittle(number, byteCount) }
        page += [UInt8](repeating: 0, count: pageBytes - page.count)
        var both = [UInt8](repeating: 0, count: pageBytes) + page
        seal(&both)
        return Array(both[pageBytes...])
    }

    /// The low `byteCount` bytes of a number, in little-endian order.
    private static func bigToLittle(_ number: UInt64, _ byteCount: Int) -> [UInt8] {
        (0..<byteCount).map { UInt8(truncatingIfNeeded: number >> (8 * UInt64($0))) }
    }

    @discardableResult
    private mutating func add(flags: UInt64, count: Int, _ content: [UInt8]) -> UInt64 {
        let id = UInt64(pages.count)
        let needed = (16 + content.count + Self.pageBytes - 1) / Self.pageBytes
        var bytes = Self.bigToLittle(id, 8) + Self.bigToLittle(flags, 2)
        bytes += Self.bigToLittle(UInt64(count), 2) + Self.bigToLittle(UInt64(needed - 1), 4)
        bytes += content
        bytes += [UInt8](repeating: 0, count: needed * Self.pageBytes - bytes.count)
        for page in 0..<needed {
            pages.append(Array(bytes[page * Self.pageBytes..<(page + 1) * Self.pageBytes]))
        }
        return id
    }

    private mutating func addLeaf(
        _ elements: some Collection<(key: [UInt8], value: [UInt8])>, flags: UInt64 = 0
    ) -> UInt64 {
        var heads: [UInt8] = []
        var bodies: [UInt8] = []
        for (index, element) in elements.enumerated() {
            let offset = (elements.count - index) * 16 + bodies.count
            for number in [flags, UInt64(offset)] { heads += Self.bigToLittle(number, 4) }
            heads += Self.bigToLittle(UInt64(element.key.count), 4)
            heads += Self.bigToLittle(UInt64(element.value.count), 4)
            bodies += element.key + element.value
        }
        return add(flags: 2, count: elements.count, heads + bodies)
    }

    private mutating func addTree(
        _ elements: [(key: [UInt8], value: [UInt8])], _ leafElements: Int
    ) -> UInt64 {
        guard elements.count > leafElements else { return addLeaf(elements) }
        var children: [(key: [UInt8], page: UInt64)] = []
        for start in stride(from: 0, to: elements.count, by: leafElements) {
            let leaf = elements[start..<min(start + leafElements, elements.count)]
            children.append((elements[start].key, addLeaf(leaf)))
        }
        var heads: [UInt8] = []
        var keys: [UInt8] = []
        for (index, child) in children.enumerated() {
            heads += Self.bigToLittle(UInt64((children.count - index) * 16 + keys.count), 4)
            heads += Self.bigToLittle(UInt64(child.key.count), 4) + Self.bigToLittle(child.page, 8)
            keys += child.key
        }
        return add(flags: 1, count: children.count, heads + keys)
    }
}

extension BoltImage {
    /// The key of a revision in etcd's `key` bucket.
    public static func revision(_ main: UInt64, _ sub: UInt64 = 0, deletes: Bool = false) -> [UInt8]
    {
        bigToLittle(main, 8).reversed() + [UInt8(ascii: "_")] + bigToLittle(sub, 8).reversed()
            + (deletes ? [UInt8(ascii: "t")] : [])
    }

    /// Encodes a protobuf message from byte fields and from integer fields below 128.
    public static func message(_ fields: [(number: UInt8, value: [UInt8]?, integer: UInt8)])
        -> [UInt8]
    {
        fields.flatMap { field -> [UInt8] in
            guard let value = field.value else { return [field.number << 3, field.integer] }
            precondition(value.count < 16_384)
            let length =
                value.count < 128
                ? [UInt8(value.count)]
                : [UInt8(value.count & 0x7f) | 0x80, UInt8(value.count >> 7)]
            return [field.number << 3 | 2] + length + value
        }
    }

    /// A put as etcd stores it. All numbers must be below 128.
    public static func put(
        _ key: String, _ value: [UInt8], create: UInt8, mod: UInt8, version: UInt8, lease: UInt8 = 0
    ) -> (key: [UInt8], value: [UInt8]) {
        (
            revision(UInt64(mod)),
            message([
                (1, Array(key.utf8), 0), (2, nil, create), (3, nil, mod), (4, nil, version),
                (5, value, 0), (6, nil, lease),
            ])
        )
    }

    /// A tombstone as etcd stores it.
    public static func deletion(_ key: String, at revision: UInt64) -> (
        key: [UInt8], value: [UInt8]
    ) {
        (Self.revision(revision, deletes: true), message([(1, Array(key.utf8), 0)]))
    }

    /// An etcd backup with a multi-level tree, a value that spans pages, a lease, a deletion and a
    /// compaction.
    public static func backup(freePages: Int? = nil) -> [UInt8] {
        bytes(
            [
                ("alarm", []), ("auth", [(Array("authEnabled".utf8), [0])]),
                (
                    "key",
                    [
                        put("a", [1], create: 2, mod: 2, version: 1),
                        put(
                            "big", [UInt8](repeating: 7, count: 1_500), create: 3, mod: 3,
                            version: 1),
                        put("gone", [2], create: 4, mod: 4, version: 1),
                        put("a", [3], create: 2, mod: 5, version: 2),
                        deletion("gone", at: 6),
                        put("leased", [4], create: 7, mod: 7, version: 1, lease: 9),
                        put("stray", [5], create: 8, mod: 8, version: 1, lease: 10),
                    ]
                ),
                ("lease", [([0, 0, 0, 0, 0, 0, 0, 9], message([(1, nil, 9), (2, nil, 60)]))]),
                ("meta", [(Array("finishedCompactRev".utf8), revision(9))]),
            ], freePages: freePages)
    }
}
