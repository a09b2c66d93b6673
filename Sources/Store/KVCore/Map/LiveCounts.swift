import EtcdWire

// Counting the keys of a range without visiting them.
//
// Each node stores its number of live keys, and the last revision that created or deleted one of
// them. A count at revision R adds whole nodes that have had no creation or deletion since R, and
// examines only the keys that have. That is O(log n) at the newest revision, plus one step for each
// key of the range that was created or deleted since R. Updates of existing keys cost nothing.

extension VersionStorage {
    /// 1 for a live key, 0 for a tombstone.
    @inline(__always) var liveCount: Int { isTombstone ? 0 : 1 }

    /// The revision since which the key has existed without interruption, or has been deleted.
    @inline(__always) var existenceRevision: Int64 { isTombstone ? modRevision : createRevision }

    /// Whether the key was neither created nor deleted since an older version.
    @inline(__always) func continues(_ older: VersionStorage) -> Bool {
        createRevision == older.createRevision && !isTombstone && !older.isTombstone
    }
}

/// A summary of an entry that a leaf can read without a cache miss: whether it is live, and the low
/// 15 bits of its `existenceRevision`.
struct ExistenceStamp {
    private let bits: UInt16

    init(_ version: VersionStorage) {
        bits =
            UInt16(truncatingIfNeeded: version.existenceRevision) << 1 | UInt16(version.liveCount)
    }

    var isLive: Bool { bits & 1 == 1 }

    /// False only if the key was neither created nor deleted after `revision`.
    ///
    /// - Parameter newest: the leaf's `existenceRevision`.
    func mayHaveChanged(after revision: Int64, newest: Int64) -> Bool {
        // Truncating to 15 bits can only underestimate the age, which is safe.
        let age = (UInt16(truncatingIfNeeded: newest) &- bits >> 1) & 0x7fff
        return newest - Int64(age) > revision
    }
}

/// The positions from `lower` up to, but not including, `upper`; nil is unbounded.
struct TreeSpan {
    var lower: TreePosition?
    var upper: TreePosition?

    /// The children that the span touches.
    func children(of node: InnerNode) -> Range<Int> {
        let first = lower.map(node.childIndex) ?? 0
        return first..<max(first, upper.map { node.childIndex(of: $0) + 1 } ?? node.count)
    }

    /// The span within one of these children.
    func part(_ index: Int, of children: Range<Int>) -> TreeSpan {
        TreeSpan(
            lower: index == children.lowerBound ? lower : nil,
            upper: index == children.upperBound - 1 ? upper : nil)
    }
}

extension KeyRange {
    /// Calls `body` with the range's span in a tree that is sorted by key alone.
    func withPositions<Result>(_ body: (TreeSpan) -> Result) -> Result {
        start.withUnsafeBytes { start in
            let lower = TreePosition(lead: 0, bytes: start)
            guard case .before(let end) = end else { return body(TreeSpan(lower: lower)) }
            return end.withUnsafeBytes {
                body(TreeSpan(lower: lower, upper: TreePosition(lead: 0, bytes: $0)))
            }
        }
    }
}

/// A count in progress.
struct KeyCounter {
    /// The revision at which keys are counted.
    let revision: Int64
    /// How many more versions may be examined.
    var budget: Int
    var count: Int = 0
    /// The first entry that was not counted, once the budget is spent.
    var next: VersionStorage?
}

extension TreeView {
    /// Returns the slots of a leaf that are within a span.
    static func slots(of leaf: LeafNode, in span: TreeSpan) -> Range<Int> {
        let first = span.lower.map { search(leaf, $0).index } ?? 0
        return first..<max(first, span.upper.map { search(leaf, $0).index } ?? leaf.count)
    }

    /// Adds the keys of a span that exist at the counter's revision, until its budget is spent.
    ///
    /// - Parameter existed: decides for an entry that was created or deleted since, and may charge
    ///   its own steps to the budget.
    func count(
        _ span: TreeSpan, _ counter: inout KeyCounter,
        existed: (VersionStorage, _ budget: inout Int) -> Bool
    ) {
        count(root, isLeaf: rootIsLeaf, span, &counter, existed)
    }

    /// The live entries of a span.
    func liveCount(_ span: TreeSpan) -> Int {
        var counter = KeyCounter(revision: .max, budget: 0)
        count(span, &counter) { _, _ in
            preconditionFailure("a key changed after the maximum revision")
        }
        return counter.count
    }

    /// The live entries whose lead is in this range.
    func liveCount(leads: ClosedRange<Int64>) -> Int {
        func start(of lead: Int64) -> TreePosition {
            TreePosition(lead: lead, bytes: UnsafeRawBufferPointer(start: nil, count: 0))
        }
        let upper = leads.upperBound == .max ? nil : start(of: leads.upperBound + 1)
        return liveCount(TreeSpan(lower: start(of: leads.lowerBound), upper: upper))
    }

    private func count(
        _ node: TreeNode, isLeaf: Bool, _ span: TreeSpan, _ counter: inout KeyCounter,
        _ existed: (VersionStorage, inout Int) -> Bool
    ) {
        if span.lower == nil, span.upper == nil, node.existenceRevision <= counter.revision {
            counter.count += node.liveCount
        } else if isLeaf {
            count(unsafeDowncast(node, to: LeafNode.self), span, &counter, existed)
        } else {
            let inner = unsafeDowncast(node, to: InnerNode.self)
            let children = span.children(of: inner)
            for index in children where counter.next == nil {
                // The node owns a reference to each child.
                inner.children[index]._withUnsafeGuaranteedRef {
                    let part = span.part(index, of: children)
                    count($0, isLeaf: inner.childrenAreLeaves, part, &counter, existed)
                }
            }
        }
    }

    private func count(
        _ leaf: LeafNode, _ span: TreeSpan, _ counter: inout KeyCounter,
        _ existed: (VersionStorage, inout Int) -> Bool
    ) {
        let stamps = leaf.stamps
        let newest = leaf.existenceRevision
        for index in Self.slots(of: leaf, in: span) {
            var isLive = stamps[index].isLive
            if stamps[index].mayHaveChanged(after: counter.revision, newest: newest) {
                let head = leaf.slots[index].takeUnretainedValue()
                guard counter.budget > 0 else { return counter.next = head }
                counter.budget -= 1
                if head.existenceRevision > counter.revision {
                    isLive = existed(head, &counter.budget)
                }
            }
            if isLive { counter.count += 1 }
        }
    }
}
