/// A reader of one state of a ``KeyTree``.
///
/// A view from `takeView` may be used on any thread, because its nodes belong to a past epoch and
/// never change again; hence `@unchecked Sendable`. A view from `reader` must not escape the
/// function that obtained it.
struct TreeView<Order: TreeOrder>: @unchecked Sendable {
    let root: TreeNode
    let rootIsLeaf: Bool

    /// The first slot not below `position`, and whether it is exactly there.
    @inline(__always)
    static func search(_ leaf: LeafNode, _ position: TreePosition) -> (index: Int, found: Bool) {
        var low = 0
        var high = leaf.count
        while low < high {
            let middle = (low + high) / 2
            // The leaf owns a reference to each slot below `count`, and the caller holds the leaf.
            let order = leaf.slots[middle]._withUnsafeGuaranteedRef { version in
                let lead = Order.lead(of: version)
                if lead != position.lead { return lead < position.lead ? -1 : 1 }
                return version.withKey { compareBytes($0, position.bytes) }
            }
            if order == 0 { return (middle, true) }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return (low, false)
    }

    /// The entry at this position.
    func find(_ position: TreePosition) -> VersionStorage? {
        let (leaf, index, isTaken) = locate(position)
        // The view retains the leaf.
        return isTaken
            ? leaf._withUnsafeGuaranteedRef { $0.slots[index].takeUnretainedValue() } : nil
    }

    /// The leaf in which this position belongs, the first slot not below it, and whether it is
    /// exactly there.
    @inline(__always)
    func locate(
        _ position: TreePosition
    ) -> (leaf: Unmanaged<LeafNode>, index: Int, isTaken: Bool) {
        // Descend with unmanaged references. The root keeps every node alive, and retaining the
        // path would cost more than comparing keys.
        var node = Unmanaged.passUnretained(root)
        var isLeaf = rootIsLeaf
        while !isLeaf {
            node._withUnsafeGuaranteedRef { current in
                let inner = unsafeDowncast(current, to: InnerNode.self)
                isLeaf = inner.childrenAreLeaves
                node = inner.children[inner.childIndex(of: position)]
            }
        }
        return node._withUnsafeGuaranteedRef { current in
            let leaf = unsafeDowncast(current, to: LeafNode.self)
            let taken = leaf.firstSlot(tagged: KeyTag.of(position.bytes)) { version in
                Order.lead(of: version) == position.lead
                    && version.withKey { compareBytes($0, position.bytes) } == 0
            }
            if let taken { return (.passUnretained(leaf), taken, true) }
            let (index, found) = TreeView.search(leaf, position)
            precondition(!found, "a key is in the leaf, but its tag does not match")
            return (.passUnretained(leaf), index, false)
        }
    }

    /// Visits the entries not below `position` in order until `visit` returns false.
    ///
    /// - Parameter deletedBy: entries that were deleted by this revision may be skipped.
    func scan(
        from position: TreePosition, deletedBy: Int64 = .min, visit: (VersionStorage) -> Bool
    ) {
        _ = scan(root, isLeaf: rootIsLeaf, from: position, deletedBy, visit)
    }

    /// The prefetch distance of a scan, in versions. Distances of 2 and 8 are no faster.
    private static var prefetchDistance: Int { 4 }

    private func scan(
        _ node: TreeNode, isLeaf: Bool, from position: TreePosition?, _ deletedBy: Int64,
        _ visit: (VersionStorage) -> Bool
    ) -> Bool {
        if node.liveCount == 0, node.existenceRevision <= deletedBy { return true }
        if isLeaf {
            let leaf = unsafeDowncast(node, to: LeafNode.self)
            var index = position.map { TreeView.search(leaf, $0).index } ?? 0
            while index < leaf.count {
                if index + Self.prefetchDistance < leaf.count {
                    leaf.slots[index + Self.prefetchDistance].prefetch()
                }
                // The leaf retains the version, and `visit` cannot mutate a tree that is being
                // read.
                if !leaf.slots[index]._withUnsafeGuaranteedRef(visit) { return false }
                index += 1
            }
            return true
        }
        let inner = unsafeDowncast(node, to: InnerNode.self)
        let first = position.map { inner.childIndex(of: $0) } ?? 0
        for index in first..<inner.count {
            let child = inner.children[index].takeUnretainedValue()
            let start = index == first ? position : nil
            guard scan(child, isLeaf: inner.childrenAreLeaves, from: start, deletedBy, visit) else {
                return false
            }
        }
        return true
    }

    /// Visits the entries with this lead and a key in `range`, in order, until `visit` returns
    /// false.
    func scan(
        lead: Int64 = 0, _ range: KeyRange, deletedBy: Int64 = .min,
        visit: (VersionStorage) -> Bool
    ) {
        range.start.withUnsafeBytes { start in
            let position = TreePosition(lead: lead, bytes: start)
            switch range.bound {
            case .single:
                if let version = find(position) { _ = visit(version) }
            case .unbounded:
                scan(from: position, deletedBy: deletedBy) {
                    Order.lead(of: $0) == lead && visit($0)
                }
            case .before(let end):
                end.withUnsafeBytes { end in
                    scan(from: position, deletedBy: deletedBy) { version in
                        Order.lead(of: version) == lead
                            && version.withKey { compareBytes($0, end) } < 0 && visit(version)
                    }
                }
            }
        }
    }
}
