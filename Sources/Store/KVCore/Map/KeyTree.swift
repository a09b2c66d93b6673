import MartletBounds

/// The primary sort criterion of a ``KeyTree``; ties are sorted by key.
protocol TreeOrder {
    /// The leading component of a version's position.
    static func lead(of version: VersionStorage) -> Int64
}

/// Sorted by key alone.
enum KeyOrder: TreeOrder {
    @inline(__always)
    static func lead(of version: VersionStorage) -> Int64 { 0 }
}

/// Sorted by lease, then by key, so that the keys of a lease are adjacent.
enum LeaseOrder: TreeOrder {
    @inline(__always)
    static func lead(of version: VersionStorage) -> Int64 { version.lease }
}

/// A position in the order of a ``KeyTree``.
struct TreePosition {
    let lead: Int64
    /// Borrowed for the duration of the call the position is passed to.
    let bytes: UnsafeRawBufferPointer

    /// Returns the eight key bytes after the common prefix, zero-padded, or the lead if
    /// `commonKeyBytes` is nil. Positions that share the prefix and have different heads sort as
    /// their heads do.
    @inline(__always)
    func head(after commonKeyBytes: Int?) -> UInt64 {
        guard let commonKeyBytes else { return UInt64(bitPattern: lead) ^ 1 << 63 }
        return bigEndianWord(of: bytes, at: commonKeyBytes)
    }
}

/// An ordered set of versions, at most one per position, with O(1) views.
///
/// It is a copy-on-write B+tree. Each node carries the epoch in which it was created: a node of the
/// current epoch is mutated in place, and any other is copied first. Taking a view increments the
/// epoch. Reference counts are never tested, so an outside reference cannot make a put copy nodes.
struct KeyTree<Order: TreeOrder> {
    private(set) var root: TreeNode
    /// Whether the root is a leaf. This and `InnerNode.childrenAreLeaves` record each node's class
    /// from its creation, and every downcast in this file relies on one of them.
    private(set) var rootIsLeaf = true
    private(set) var epoch: UInt64 = 1
    /// The number of entries.
    private(set) var count = 0
    /// The number of nodes copied since the tree was created, for tests and metrics.
    private(set) var nodeCopies = 0
    /// The number of levels.
    private(set) var height = 1
    /// A mutation counter that detects the use of a stale ``Place``.
    private var generation = 0

    /// The slot of a position, or its insertion point. It is valid until the tree's next mutation.
    struct Place {
        fileprivate let leaf: Unmanaged<LeafNode>
        fileprivate let index: Int
        fileprivate let isTaken: Bool
        fileprivate let generation: Int
    }

    init() {
        root = LeafNode(epoch: 1)
    }

    /// Returns an immutable view of the current state, which later mutations do not affect.
    mutating func takeView() -> TreeView<Order> {
        epoch += 1
        generation += 1
        return TreeView(root: root, rootIsLeaf: rootIsLeaf)
    }

    /// A tree with the same entries. Neither sees the other's changes, so each may have its own
    /// thread.
    mutating func fork() -> KeyTree {
        _ = takeView()
        return self
    }

    /// A reader of the current state, which is valid only until the tree's next mutation.
    var reader: TreeView<Order> { TreeView(root: root, rootIsLeaf: rootIsLeaf) }

    /// The entry at this position.
    func find(lead: Int64 = 0, _ bytes: UnsafeRawBufferPointer) -> VersionStorage? {
        reader.find(TreePosition(lead: lead, bytes: bytes))
    }

    /// Calls `body` with the entry at this position, which must not outlive the call.
    func withVersion<Result>(
        lead: Int64 = 0, _ bytes: UnsafeRawBufferPointer, _ body: (VersionStorage?) -> Result
    ) -> Result {
        let (leaf, index, isTaken) = reader.locate(TreePosition(lead: lead, bytes: bytes))
        guard isTaken else { return body(nil) }
        // The tree retains the leaf, and the leaf retains the version.
        return leaf._withUnsafeGuaranteedRef { $0.slots[index]._withUnsafeGuaranteedRef(body) }
    }

    /// Finds the slot of a position, so that a later `put` needs no second search.
    func locate(lead: Int64 = 0, _ bytes: UnsafeRawBufferPointer) -> Place {
        let (leaf, index, isTaken) = reader.locate(TreePosition(lead: lead, bytes: bytes))
        return Place(leaf: leaf, index: index, isTaken: isTaken, generation: generation)
    }

    /// Calls `body` with the entry in a located slot. The entry must not outlive the call.
    func withVersion<Result>(at place: Place, _ body: (VersionStorage?) -> Result) -> Result {
        precondition(place.generation == generation, "the tree changed after the slot was located")
        guard place.isTaken else { return body(nil) }
        // The unchanged tree retains the leaf, and the leaf retains the version.
        return place.leaf._withUnsafeGuaranteedRef {
            $0.slots[place.index]._withUnsafeGuaranteedRef(body)
        }
    }

    /// Stores `version` in the slot located for its position, and returns the entry that it
    /// replaced.
    @discardableResult
    mutating func put(_ version: VersionStorage, at place: Place) -> VersionStorage? {
        precondition(place.generation == generation, "the tree changed after the slot was located")
        var replaced: VersionStorage?
        // The unchanged tree retains the leaf. A leaf of this epoch has only ancestors of this
        // epoch, so it can be mutated without descending from the root.
        let isDone = place.leaf._withUnsafeGuaranteedRef { leaf in
            guard leaf.epoch == epoch else { return false }
            if place.isTaken {
                replaced = leaf.replace(at: place.index, with: version)
            } else if leaf.count < LeafNode.capacity {
                leaf.insert(version, at: place.index)
            } else {
                return false
            }
            return true
        }
        guard isDone else { return upsert(version) }
        generation += 1
        if !place.isTaken { count += 1 }
        if replaced.map(version.continues) != true {
            adjustInnerNodes(above: version, by: version.liveCount - (replaced?.liveCount ?? 0))
        }
        return replaced
    }

    /// Accounts for a key that was created or deleted in a leaf of this epoch.
    @inline(never)
    private func adjustInnerNodes(above version: VersionStorage, by difference: Int) {
        let revision = version.existenceRevision
        version.withKey { key in
            let position = TreePosition(lead: Order.lead(of: version), bytes: key)
            var node = Unmanaged.passUnretained(root)
            var isLast = rootIsLeaf
            while !isLast {
                node._withUnsafeGuaranteedRef { current in
                    let inner = unsafeDowncast(current, to: InnerNode.self)
                    inner.adjustLiveCount(by: difference, at: revision)
                    isLast = inner.childrenAreLeaves
                    if !isLast { node = inner.children[inner.childIndex(of: position)] }
                }
            }
        }
    }

    /// Replaces every live entry of a range, in order and in one pass over its leaves.
    mutating func replaceLive(
        in range: KeyRange, with replacement: (VersionStorage) -> VersionStorage
    ) {
        generation += 1
        root = writable(root, isLeaf: rootIsLeaf)
        range.withPositions { replaceLive(in: root, isLeaf: rootIsLeaf, $0, replacement) }
    }

    private mutating func replaceLive(
        in node: TreeNode, isLeaf: Bool, _ span: TreeSpan,
        _ replacement: (VersionStorage) -> VersionStorage
    ) {
        if isLeaf {
            let leaf = unsafeDowncast(node, to: LeafNode.self)
            let slots = TreeView<Order>.slots(of: leaf, in: span)
            for index in slots { leaf.slots[index].prefetchKey() }
            for index in slots where leaf.stamps[index].isLive {
                let new = leaf.slots[index]._withUnsafeGuaranteedRef(replacement)
                _ = leaf.replace(at: index, with: new)
            }
            return
        }
        let inner = unsafeDowncast(node, to: InnerNode.self)
        let children = span.children(of: inner)
        for index in children
        where inner.children[index]._withUnsafeGuaranteedRef({ $0.liveCount > 0 }) {
            let child = writableChild(inner, index)
            let before = child.liveCount
            replaceLive(
                in: child, isLeaf: inner.childrenAreLeaves, span.part(index, of: children),
                replacement)
            inner.adjustLiveCount(by: child.liveCount - before, at: child.existenceRevision)
        }
    }

    /// Puts `version` at its position and returns what it replaced there.
    @discardableResult
    mutating func upsert(_ version: VersionStorage) -> VersionStorage? {
        generation += 1
        root = writable(root, isLeaf: rootIsLeaf)
        var replaced: VersionStorage?
        let split = version.withKey { key in
            let position = TreePosition(lead: Order.lead(of: version), bytes: key)
            return upsert(version, at: position, in: root, isLeaf: rootIsLeaf, &replaced)
        }
        if let split {
            let newRoot = InnerNode(epoch: epoch, childrenAreLeaves: rootIsLeaf)
            newRoot.start(with: root)
            newRoot.insert(split.right, separator: split.separator, after: 0)
            newRoot.recount()
            root = newRoot
            rootIsLeaf = false
            height += 1
        }
        if replaced == nil { count += 1 }
        return replaced
    }

    /// Removes and returns the entry at the position of `version`.
    @discardableResult
    mutating func remove(positionOf version: VersionStorage) -> VersionStorage? {
        generation += 1
        root = writable(root, isLeaf: rootIsLeaf)
        let removed = version.withKey { key in
            remove(
                at: TreePosition(lead: Order.lead(of: version), bytes: key), in: root,
                isLeaf: rootIsLeaf)
        }
        if removed != nil { count -= 1 }
        while !rootIsLeaf && root.count == 1 {
            let inner = unsafeDowncast(root, to: InnerNode.self)
            root = inner.children[0].takeUnretainedValue()
            rootIsLeaf = inner.childrenAreLeaves
            height -= 1
        }
        return removed
    }

    /// Returns the node itself if it belongs to the current epoch, and otherwise a mutable copy.
    private mutating func writable(_ node: TreeNode, isLeaf: Bool) -> TreeNode {
        if node.epoch == epoch { return node }
        nodeCopies += 1
        // `isLeaf` is the kind the parent recorded when the node was linked.
        return isLeaf
            ? unsafeDowncast(node, to: LeafNode.self).copy(epoch: epoch)
            : unsafeDowncast(node, to: InnerNode.self).copy(epoch: epoch)
    }

    /// Returns a mutable child of a mutable node, copying the child if necessary.
    private mutating func writableChild(_ node: InnerNode, _ index: Int) -> TreeNode {
        let child = node.children[index].takeUnretainedValue()
        if child.epoch == epoch { return child }
        let copy = writable(child, isLeaf: node.childrenAreLeaves)
        node.replaceChild(at: index, with: copy)
        return copy
    }

    private struct Split {
        let right: TreeNode
        let separator: Separator
    }

    private mutating func upsert(
        _ version: VersionStorage, at position: TreePosition, in node: TreeNode, isLeaf: Bool,
        _ replaced: inout VersionStorage?
    ) -> Split? {
        if isLeaf {
            return upsert(
                version, at: position, inLeaf: unsafeDowncast(node, to: LeafNode.self), &replaced)
        }
        let inner = unsafeDowncast(node, to: InnerNode.self)
        let index = inner.childIndex(of: position)
        let child = writableChild(inner, index)
        let split = upsert(
            version, at: position, in: child, isLeaf: inner.childrenAreLeaves, &replaced)
        inner.adjustLiveCount(
            by: version.liveCount - (replaced?.liveCount ?? 0), at: version.existenceRevision)
        guard let split else { return nil }
        guard inner.count == InnerNode.capacity else {
            inner.insert(split.right, separator: split.separator, after: index)
            return nil
        }
        Bound.innerNodes.reached()
        // Split at the end for ascending inserts, which leaves full nodes instead of half-full
        // ones.
        let middle = index == inner.count - 1 ? inner.count - 1 : inner.count / 2
        let right = InnerNode(epoch: epoch, childrenAreLeaves: inner.childrenAreLeaves)
        let separator = inner.moveTail(from: middle, to: right)
        if index < middle {
            inner.insert(split.right, separator: split.separator, after: index)
        } else {
            right.insert(split.right, separator: split.separator, after: index - middle)
        }
        inner.recount()
        right.recount()
        return Split(right: right, separator: separator)
    }

    private mutating func upsert(
        _ version: VersionStorage, at position: TreePosition, inLeaf leaf: LeafNode,
        _ replaced: inout VersionStorage?
    ) -> Split? {
        let (index, found) = TreeView<Order>.search(leaf, position)
        if found {
            replaced = leaf.replace(at: index, with: version)
            return nil
        }
        guard leaf.count == LeafNode.capacity else {
            leaf.insert(version, at: index)
            return nil
        }
        Bound.leafKeys.reached()
        let middle = index == leaf.count ? leaf.count : leaf.count / 2
        let right = LeafNode(epoch: epoch)
        leaf.moveTail(from: middle, to: right)
        if index < middle {
            leaf.insert(version, at: index)
        } else {
            right.insert(version, at: index - middle)
        }
        return Split(
            right: right,
            separator: Separator.between(
                leaf.slots[leaf.count - 1].takeUnretainedValue(),
                right.slots[0].takeUnretainedValue(), order: Order.self))
    }

    private mutating func remove(
        at position: TreePosition, in node: TreeNode, isLeaf: Bool
    ) -> VersionStorage? {
        if isLeaf {
            let leaf = unsafeDowncast(node, to: LeafNode.self)
            let (index, found) = TreeView<Order>.search(leaf, position)
            return found ? leaf.remove(at: index) : nil
        }
        let inner = unsafeDowncast(node, to: InnerNode.self)
        let index = inner.childIndex(of: position)
        let child = writableChild(inner, index)
        guard let removed = remove(at: position, in: child, isLeaf: inner.childrenAreLeaves) else {
            return nil
        }
        inner.liveCount -= removed.liveCount
        mergeIfSparse(inner, index)
        return removed
    }

    /// Merges a child that is at most a quarter full with a neighbour, if together they fill at
    /// most three quarters. That margin keeps the next put or removal from undoing the merge.
    private mutating func mergeIfSparse(_ inner: InnerNode, _ index: Int) {
        let capacity = inner.childrenAreLeaves ? LeafNode.capacity : InnerNode.capacity
        // `inner` owns a reference to each child in `0..<count`, and does not change during these
        // reads.
        let own = inner.children[index]._withUnsafeGuaranteedRef { $0.count }
        guard own <= capacity / 4, inner.count > 1 else { return }
        let leftIndex = index == 0 ? 0 : index - 1
        let leftCount = inner.children[leftIndex]._withUnsafeGuaranteedRef { $0.count }
        let rightCount = inner.children[leftIndex + 1]._withUnsafeGuaranteedRef { $0.count }
        guard own == 0 || leftCount + rightCount <= capacity * 3 / 4 else { return }
        let left = writableChild(inner, leftIndex)
        let right = writableChild(inner, leftIndex + 1)
        if inner.childrenAreLeaves {
            unsafeDowncast(left, to: LeafNode.self)
                .append(movingFrom: unsafeDowncast(right, to: LeafNode.self))
        } else {
            unsafeDowncast(left, to: InnerNode.self).append(
                movingFrom: unsafeDowncast(right, to: InnerNode.self),
                separator: inner.separators[leftIndex].takeUnretainedValue())
        }
        inner.removeChild(at: leftIndex + 1)
    }
}

extension KeyTree {
    /// Builds a tree from sorted entries, without searching.
    struct Builder {
        /// The entries per leaf: enough for a compact tree, with spare capacity for later puts.
        static var fill: Int { LeafNode.capacity * 7 / 8 }

        private var leaves: [LeafNode] = []
        private var count = 0

        /// Adds an entry, which must sort after the last one.
        mutating func append(_ version: VersionStorage) {
            if leaves.isEmpty || leaves[leaves.count - 1].count == Builder.fill {
                leaves.append(LeafNode(epoch: 1))
            }
            let leaf = leaves[leaves.count - 1]
            leaf.insert(version, at: leaf.count)
            count += 1
        }

        /// The last entry added.
        var last: VersionStorage? {
            guard let leaf = leaves.last else { return nil }
            return leaf.slots[leaf.count - 1].takeUnretainedValue()
        }

        /// The tree of all entries added.
        consuming func finish() -> KeyTree {
            var tree = KeyTree()
            guard !leaves.isEmpty else { return tree }
            var nodes: [TreeNode] = leaves
            var separators: [Separator] = []
            for index in 1..<max(1, leaves.count) {
                let left = leaves[index - 1]
                separators.append(
                    Separator.between(
                        left.slots[left.count - 1].takeUnretainedValue(),
                        leaves[index].slots[0].takeUnretainedValue(), order: Order.self))
            }
            var areLeaves = true
            var height = 1
            while nodes.count > 1 {
                var parents: [TreeNode] = []
                var parentSeparators: [Separator] = []
                var current: InnerNode?
                for (index, node) in nodes.enumerated() {
                    if let parent = current, parent.count < Builder.fill {
                        parent.insert(
                            node, separator: separators[index - 1], after: parent.count - 1)
                        continue
                    }
                    let parent = InnerNode(epoch: 1, childrenAreLeaves: areLeaves)
                    parent.start(with: node)
                    if index > 0 { parentSeparators.append(separators[index - 1]) }
                    parents.append(parent)
                    current = parent
                }
                for case let parent as InnerNode in parents { parent.recount() }
                nodes = parents
                separators = parentSeparators
                areLeaves = false
                height += 1
            }
            tree.root = nodes[0]
            tree.rootIsLeaf = areLeaves
            tree.height = height
            tree.count = count
            return tree
        }
    }
}
