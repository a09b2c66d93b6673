/// The base class of the leaves and inner nodes of a ``KeyTree``.
///
/// Only the tree with the node's epoch mutates it. Taking a view increments the tree's epoch, so
/// nodes that a view can reach never change again. The slots are raw memory, because a lookup must
/// not touch reference counts. The node owns that memory: slots `0..<count` are initialised and
/// hold one reference each, which `deinit` releases.
class TreeNode {
    /// The tree's epoch when this node was made.
    let epoch: UInt64
    /// Slots in use.
    final var count = 0
    /// Entries at or below this node that are not deletions.
    final var liveCount = 0
    /// No key at or below this node was created or deleted after this revision, so `liveCount`
    /// holds for every revision from here on.
    final var existenceRevision: Int64 = 0

    init(epoch: UInt64) {
        self.epoch = epoch
    }

    /// Accounts for keys that were created, deleted or moved here by this revision.
    final func adjustLiveCount(by difference: Int, at revision: Int64) {
        liveCount += difference
        existenceRevision = max(existenceRevision, revision)
    }
}

/// A node that holds versions in the order of the tree.
///
/// Reading a version's key is a cache miss, and a binary search of a leaf takes six of them. A leaf
/// therefore stores one hash byte per key, all in one cache line, and compares only the keys whose
/// byte matches.
final class LeafNode: TreeNode {
    /// The number of slots in a leaf.
    static let capacity = 64
    private static let cacheLineBytes = 64

    let slots: UnsafeMutablePointer<Unmanaged<VersionStorage>>
    /// The ``KeyTag`` of each slot's key, at the start of the allocation. All tags are initialised;
    /// those from `count` on have arbitrary values.
    private let tags: UnsafeMutablePointer<UInt8>

    /// The ``ExistenceStamp`` of each slot, after the slots.
    var stamps: UnsafeMutablePointer<ExistenceStamp> {
        UnsafeMutableRawPointer(slots + LeafNode.capacity)
            .assumingMemoryBound(to: ExistenceStamp.self)
    }

    override init(epoch: UInt64) {
        // One allocation holds tags, slots and stamps. The tags fill one cache line.
        let capacity = LeafNode.capacity
        let stampsOffset = capacity + capacity * MemoryLayout<Unmanaged<VersionStorage>>.stride
        let buffer = UnsafeMutableRawPointer.allocate(
            byteCount: stampsOffset + capacity * MemoryLayout<ExistenceStamp>.stride,
            alignment: LeafNode.cacheLineBytes)
        tags = buffer.initializeMemory(as: UInt8.self, repeating: 0, count: capacity)
        slots = (buffer + capacity).bindMemory(to: Unmanaged.self, capacity: capacity)
        (buffer + stampsOffset).bindMemory(to: ExistenceStamp.self, capacity: capacity)
        super.init(epoch: epoch)
    }

    deinit {
        prefetchReferenceCounts()
        for index in 0..<count { slots[index].release() }
        UnsafeMutableRawPointer(tags).deallocate()
    }

    /// A copy that a tree of this epoch may change.
    func copy(epoch: UInt64) -> LeafNode {
        let node = LeafNode(epoch: epoch)
        prefetchReferenceCounts()
        for index in 0..<count { node.slots[index] = slots[index].retain() }
        node.tags.update(from: tags, count: count)
        node.stamps.update(from: stamps, count: count)
        node.count = count
        node.adjustLiveCount(by: liveCount, at: existenceRevision)
        return node
    }

    /// Prefetches all versions before they are retained or released, because the CPU does not read
    /// ahead of a reference count update.
    private func prefetchReferenceCounts() {
        for index in 0..<count { slots[index].prefetchReferenceCount() }
    }

    /// Inserts `version` before slot `index`.
    func insert(_ version: VersionStorage, at index: Int) {
        precondition(count < LeafNode.capacity && index <= count)
        move(count - index, to: index + 1, from: self, at: index)
        slots[index] = Unmanaged.passRetained(version)
        tags[index] = version.withKey(KeyTag.of)
        stamps[index] = ExistenceStamp(version)
        count += 1
        adjustLiveCount(by: version.liveCount, at: version.existenceRevision)
    }

    /// Replaces the version in slot `index` with one of the same key, and returns the old version.
    func replace(at index: Int, with version: VersionStorage) -> VersionStorage {
        precondition(index < count)
        let old = slots[index].takeRetainedValue()
        slots[index] = Unmanaged.passRetained(version)
        if !version.continues(old) {
            stamps[index] = ExistenceStamp(version)
            adjustLiveCount(by: version.liveCount - old.liveCount, at: version.existenceRevision)
        }
        return old
    }

    /// Removes slot `index` and returns its version.
    func remove(at index: Int) -> VersionStorage {
        precondition(index < count)
        let old = slots[index].takeRetainedValue()
        move(count - index - 1, to: index, from: self, at: index + 1)
        count -= 1
        liveCount -= old.liveCount
        return old
    }

    /// Moves the slots from `index` on into an empty leaf.
    func moveTail(from index: Int, to other: LeafNode) {
        precondition(index <= count && other.count == 0)
        other.move(count - index, to: 0, from: self, at: index)
        other.count = count - index
        let moved = (index..<count).count { stamps[$0].isLive }
        other.adjustLiveCount(by: moved, at: existenceRevision)
        liveCount -= moved
        count = index
    }

    /// Moves all slots of `other`, which must be mutable too, to the end of this leaf.
    func append(movingFrom other: LeafNode) {
        precondition(count + other.count <= LeafNode.capacity)
        move(other.count, to: count, from: other, at: 0)
        adjustLiveCount(by: other.liveCount, at: other.existenceRevision)
        count += other.count
        other.count = 0
    }

    /// Moves `moved` slots of `source`, which may be this leaf, with their tags and stamps.
    private func move(_ moved: Int, to index: Int, from source: LeafNode, at start: Int) {
        (slots + index).update(from: source.slots + start, count: moved)
        (tags + index).update(from: source.tags + start, count: moved)
        (stamps + index).update(from: source.stamps + start, count: moved)
    }

    /// The first slot whose key has this tag and for which `isWanted` is true.
    @inline(__always)
    func firstSlot(tagged tag: UInt8, where isWanted: (VersionStorage) -> Bool) -> Int? {
        let ones: UInt64 = 0x0101_0101_0101_0101
        let pattern = ones &* UInt64(tag)
        var base = 0
        while base < count {
            // `tags` has `capacity` bytes, a multiple of eight, and is aligned to a cache line.
            let word = UnsafeRawPointer(tags).load(fromByteOffset: base, as: UInt64.self)
            // Sets the high bit of each matching byte, with possible false positives above a match.
            let difference = word.littleEndian ^ pattern
            var hits = (difference &- ones) & ~difference & (ones &* 0x80)
            while hits != 0 {
                let index = base &+ hits.trailingZeroBitCount / 8
                // This leaf owns a reference to each slot below `count`.
                if index < count, slots[index]._withUnsafeGuaranteedRef(isWanted) { return index }
                hits &= hits &- 1
            }
            base &+= 8
        }
        return nil
    }
}

/// A byte of a key's hash.
enum KeyTag {
    @inline(__always)
    static func of(_ key: UnsafeRawBufferPointer) -> UInt8 {
        // Keys often differ in only one digit. Multiply each word by an odd factor (2⁶⁴ divided by
        // the golden ratio) and fold, because the high bits of a product depend on all input bits.
        var hash = UInt64(truncatingIfNeeded: key.count)
        var offset = 0
        while offset < key.count {
            hash = (hash ^ bigEndianWord(of: key, at: offset)) &* 0x9e37_79b9_7f4a_7c15
            hash ^= hash >> 32
            offset &+= 8
        }
        return UInt8(truncatingIfNeeded: hash >> 24)
    }
}

/// The fixed part of a separator.
struct SeparatorHeader {
    /// The leading component of the order, see ``TreeOrder``.
    let lead: Int64
    let length: Int
}

/// The smallest position of a child: entries below it are further left.
final class Separator: ManagedBuffer<SeparatorHeader, UInt8> {
    /// The shortest separator that is above `left` and not above `right`.
    ///
    /// Short separators keep inner nodes in the cache and pin no version.
    static func between<Order: TreeOrder>(
        _ left: VersionStorage, _ right: VersionStorage, order: Order.Type
    ) -> Separator {
        let lead = Order.lead(of: right)
        if Order.lead(of: left) != lead {
            return make(lead: lead, bytes: UnsafeRawBufferPointer(start: nil, count: 0))
        }
        return left.withKey { leftKey in
            right.withKey { rightKey in
                var common = 0
                while common < leftKey.count && leftKey[common] == rightKey[common] { common += 1 }
                return make(lead: lead, bytes: .init(rebasing: rightKey[..<(common + 1)]))
            }
        }
    }

    private static func make(lead: Int64, bytes: UnsafeRawBufferPointer) -> Separator {
        let buffer = Separator.create(minimumCapacity: bytes.count) { _ in
            SeparatorHeader(lead: lead, length: bytes.count)
        }
        buffer.withUnsafeMutablePointerToElements { elements in
            if let base = bytes.baseAddress {
                UnsafeMutableRawPointer(elements).copyMemory(from: base, byteCount: bytes.count)
            }
        }
        // `create` on a subclass of ManagedBuffer returns an instance of that subclass.
        return unsafeDowncast(buffer, to: Separator.self)
    }

    /// Returns the length of the key prefix shared with another separator, or nil if their leads
    /// differ.
    func commonKeyBytes(with other: Separator) -> Int? {
        withParts { lead, key in
            other.withParts { otherLead, otherKey in
                guard lead == otherLead else { return nil }
                let shorter = min(key.count, otherKey.count)
                var common = 0
                while common < shorter && key[common] == otherKey[common] { common += 1 }
                return common
            }
        }
    }

    /// The head of this separator, see `InnerNode.heads`.
    func head(after commonKeyBytes: Int?) -> UInt64 {
        withParts { TreePosition(lead: $0, bytes: $1).head(after: commonKeyBytes) }
    }

    /// Compares `position` with this separator; the result is negative if the position is below it.
    @inline(__always)
    func order(of position: TreePosition) -> Int {
        withParts { lead, key in
            if position.lead != lead { return position.lead < lead ? -1 : 1 }
            return compareBytes(position.bytes, key)
        }
    }

    /// Compares `position` with the lead and first `commonKeyBytes` of this separator. The result
    /// is negative if the position is below that prefix, and zero if it shares it.
    @inline(__always)
    func order(of position: TreePosition, upTo commonKeyBytes: Int) -> Int {
        withParts { lead, key in
            if position.lead != lead { return position.lead < lead ? -1 : 1 }
            return compareBytes(
                .init(rebasing: position.bytes.prefix(commonKeyBytes)),
                .init(rebasing: key.prefix(commonKeyBytes)))
        }
    }

    /// Calls `body` with the lead and the key's bytes, which are valid during the call.
    @inline(__always)
    private func withParts<Result>(_ body: (Int64, UnsafeRawBufferPointer) -> Result) -> Result {
        withUnsafeMutablePointers { header, elements in
            // `make` initialised `length` bytes.
            body(
                header.pointee.lead,
                UnsafeRawBufferPointer(start: elements, count: header.pointee.length))
        }
    }
}

/// A node that holds children; `separators[i]` is the smallest position of `children[i + 1]`.
///
/// Reading a separator is a cache miss. Most separators differ within a few bytes after their
/// common prefix, so `heads` stores those bytes contiguously.
final class InnerNode: TreeNode {
    /// The maximum number of children.
    static let capacity = 64

    let children: UnsafeMutablePointer<Unmanaged<TreeNode>>
    let separators: UnsafeMutablePointer<Unmanaged<Separator>>
    /// The ``TreePosition/head(behind:)`` of each separator.
    private let heads: UnsafeMutablePointer<UInt64>
    /// The length of the key prefix that all separators share, or nil if their leads differ.
    private var commonKeyBytes: Int?
    /// Whether the children are leaves.
    let childrenAreLeaves: Bool

    init(epoch: UInt64, childrenAreLeaves: Bool) {
        children = .allocate(capacity: InnerNode.capacity)
        separators = .allocate(capacity: InnerNode.capacity)
        heads = .allocate(capacity: InnerNode.capacity)
        self.childrenAreLeaves = childrenAreLeaves
        super.init(epoch: epoch)
    }

    deinit {
        for index in 0..<count { children[index].release() }
        for index in 0..<max(0, count - 1) { separators[index].release() }
        children.deallocate()
        separators.deallocate()
        heads.deallocate()
    }

    /// A copy that a tree of this epoch may change.
    func copy(epoch: UInt64) -> InnerNode {
        let node = InnerNode(epoch: epoch, childrenAreLeaves: childrenAreLeaves)
        for index in 0..<count { node.children[index] = children[index].retain() }
        for index in 0..<max(0, count - 1) { node.separators[index] = separators[index].retain() }
        node.heads.update(from: heads, count: max(0, count - 1))
        node.commonKeyBytes = commonKeyBytes
        node.count = count
        node.adjustLiveCount(by: liveCount, at: existenceRevision)
        return node
    }

    /// Derives `liveCount` and `existenceRevision` from the children, after these were moved.
    func recount() {
        liveCount = 0
        existenceRevision = 0
        for index in 0..<count {
            children[index]._withUnsafeGuaranteedRef {
                adjustLiveCount(by: $0.liveCount, at: $0.existenceRevision)
            }
        }
    }

    /// Adds the first child.
    func start(with child: TreeNode) {
        precondition(count == 0)
        children[0] = Unmanaged.passRetained(child)
        count = 1
    }

    /// Inserts `child`, whose smallest position is `separator`, after child `index`.
    func insert(_ child: TreeNode, separator: Separator, after index: Int) {
        precondition(count < InnerNode.capacity && index < count)
        (children + index + 2).update(from: children + index + 1, count: count - index - 1)
        (separators + index + 1).update(from: separators + index, count: count - index - 1)
        children[index + 1] = Unmanaged.passRetained(child)
        separators[index] = Unmanaged.passRetained(separator)
        count += 1
        updateHeads()
    }

    /// Replaces child `index`.
    func replaceChild(at index: Int, with child: TreeNode) {
        precondition(index < count)
        children[index].release()
        children[index] = Unmanaged.passRetained(child)
    }

    /// Removes child `index` > 0 and the separator before it.
    func removeChild(at index: Int) {
        precondition(index > 0 && index < count)
        children[index].release()
        separators[index - 1].release()
        (children + index).update(from: children + index + 1, count: count - index - 1)
        (separators + index - 1).update(from: separators + index, count: count - index - 1)
        count -= 1
        updateHeads()
    }

    /// Moves the children from `index` > 0 on into an empty node, and returns the separator that
    /// preceded them.
    func moveTail(from index: Int, to other: InnerNode) -> Separator {
        precondition(index > 0 && index < count && other.count == 0)
        other.children.update(from: children + index, count: count - index)
        other.separators.update(from: separators + index, count: count - index - 1)
        other.count = count - index
        count = index
        updateHeads()
        other.updateHeads()
        return separators[index - 1].takeRetainedValue()
    }

    /// Moves all children of `other`, which must be mutable too, to the end of this node.
    func append(movingFrom other: InnerNode, separator: Separator) {
        precondition(count + other.count <= InnerNode.capacity && count > 0 && other.count > 0)
        separators[count - 1] = Unmanaged.passRetained(separator)
        (children + count).update(from: other.children, count: other.count)
        (separators + count).update(from: other.separators, count: other.count - 1)
        adjustLiveCount(by: other.liveCount, at: other.existenceRevision)
        count += other.count
        other.count = 0
        updateHeads()
    }

    /// Recomputes the heads of all separators, because their common prefix may have changed.
    private func updateHeads() {
        let separators = UnsafeBufferPointer(start: separators, count: count - 1)
        guard let first = separators.first, let last = separators.last else { return }
        // The separators are sorted, so all share the common prefix of the first and the last.
        commonKeyBytes = first._withUnsafeGuaranteedRef { first in
            last._withUnsafeGuaranteedRef { first.commonKeyBytes(with: $0) }
        }
        for (index, separator) in separators.enumerated() {
            heads[index] = separator._withUnsafeGuaranteedRef { $0.head(after: commonKeyBytes) }
        }
    }

    /// The index of the child in which `position` belongs.
    @inline(__always)
    func childIndex(of position: TreePosition) -> Int {
        var low = 0
        var high = count - 1
        guard low < high else { return low }
        // This node owns a reference to each separator below `count - 1`, which also covers the
        // search below.
        if let commonKeyBytes {
            let order = separators[0]._withUnsafeGuaranteedRef {
                $0.order(of: position, upTo: commonKeyBytes)
            }
            if order != 0 { return order < 0 ? low : high }
        }
        let head = position.head(after: commonKeyBytes)
        while low < high {
            let middle = (low + high) / 2
            let isBelow =
                head == heads[middle]
                ? separators[middle]._withUnsafeGuaranteedRef { $0.order(of: position) } < 0
                : head < heads[middle]
            if isBelow { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
