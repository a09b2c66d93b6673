import EtcdWire
import MartletBounds

/// Reads ranges from one state of the map: the store's current state, or a view.
struct RangeReader {
    let tree: TreeView<KeyOrder>
    /// The newest revision whose changes the tree holds.
    let revision: Int64
    let compactedRevision: Int64

    /// The revision a request reads at, after etcd's checks; the newest for 0 and below.
    func readRevision(_ requested: Int64) throws(EtcdError) -> Int64 {
        guard requested <= revision else { throw .futureRevision }
        let target = requested <= 0 ? revision : requested
        guard target >= compactedRevision else { throw .compacted }
        return target
    }

    /// Visits the live versions of a range at a revision, in key order.
    func visit(_ range: KeyRange, at target: Int64, _ body: (VersionStorage) -> Bool) {
        var steps: Int = 0
        tree.scan(range, deletedBy: target) { head in
            if head.modRevision <= target { return head.isTombstone || body(head) }
            guard let version = head.version(at: target, steps: &steps), !version.isTombstone else {
                return true
            }
            return body(version)
        }
    }

    /// Executes a request that has passed `RequestValidation.check`.
    func range(_ request: RangeRequest) throws(EtcdError) -> RangeOutcome {
        guard let outcome = try range(request, within: .unbounded) else {
            preconditionFailure("a range exceeded its bounds although none were set")
        }
        return outcome
    }

    /// Executes a request that has passed `RequestValidation.check`, or returns nil if that would
    /// exceed `bounds`.
    func range(
        _ request: RangeRequest, within bounds: RangeBounds, _ filter: ReservedKeyFilter? = nil
    ) throws(EtcdError) -> RangeOutcome? {
        let target = try readRevision(request.revision)
        let range = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
        let options = RangeOptions(request)
        let keysOnly = request.keysOnly
        var versions: [KeyVersion] = []
        var count: Int64 = 0
        var visits = 0
        var bytes = 0
        /// The keys that remain to be counted once the response has all its key-values.
        var uncounted: KeyRange?
        tree.scan(range, deletedBy: target) { head in
            if versions.count == options.fetchLimit, filter == nil {
                uncounted = range
                uncounted?.start = head.withKey { [UInt8]($0)[...] }
                return false
            }
            if visits >= bounds.visits || bytes >= bounds.bytes {
                visits = .max
                return false
            }
            visits += 1
            var version = head
            while version.modRevision > target {
                // A step down a key's history costs as much as a step to the next key.
                guard visits < bounds.visits else {
                    visits = .max
                    return false
                }
                visits += 1
                guard let previous = version.previous else { return true }
                version = previous
            }
            guard !version.isTombstone else { return true }
            if let filter, filter.hides(version) { return true }
            count += 1
            if versions.count < options.fetchLimit && options.passes(version) {
                versions.append(KeyVersion(version))
                bytes += version.keyLength + (keysOnly ? 0 : version.valueLength)
            }
            return true
        }
        guard visits < .max else { return nil }
        if let uncounted {
            guard let rest = self.count(uncounted, at: target, budget: bounds.visits) else {
                return nil
            }
            count += Int64(rest.count)
            visits += 1 + bounds.visits - rest.budget
        }
        options.sort(&versions)
        var more = false
        if request.limit > 0, versions.count > request.limit {
            versions.removeLast(versions.count - Int(request.limit))
            more = true
        }
        return RangeOutcome(
            versions: versions, more: more, count: count, keysOnly: keysOnly,
            revision: revision, visits: visits)
    }

    /// Counts the keys of a range at a revision; nil if that examines more versions than `budget`.
    private func count(_ range: KeyRange, at target: Int64, budget: Int) -> KeyCounter? {
        var counter = KeyCounter(revision: target, budget: budget)
        range.withPositions { span in
            tree.count(span, &counter) { head, budget in
                var candidate: VersionStorage? = head
                while let version = candidate, version.modRevision > target, budget >= 0 {
                    candidate = version.previous
                    budget -= 1
                }
                return candidate?.isTombstone == false
            }
        }
        return counter.next == nil && counter.budget >= 0 ? counter : nil
    }
}

/// Limits on the work for a range that is served immediately.
public struct RangeBounds: Sendable {
    /// The maximum number of keys and older versions to visit.
    public var visits: Int
    /// The size of keys and values at which collection stops.
    public var bytes: Int

    /// Creates bounds with these limits.
    public init(visits: Int, bytes: Int) {
        self.visits = visits
        self.bytes = bytes
    }

    /// Bounds under which every range is read immediately.
    public static let unbounded = RangeBounds(visits: .max - 1, bytes: .max)
    /// Bounds under which every range is deferred.
    public static let nothing = RangeBounds(visits: 0, bytes: 0)
}

/// The limit, sort order and filters of a range request.
struct RangeOptions {
    /// The number of key-values to collect before sorting; unlimited unless the response is in key
    /// order.
    let fetchLimit: Int
    private let target: SortTarget
    private let order: SortOrder
    private let modRevisions: ClosedRange<Int64>
    private let createRevisions: ClosedRange<Int64>
    /// Whether the response is in key order, or has no key-values.
    let isStreamable: Bool

    init(_ request: borrowing RangeRequest) {
        func bounds(_ low: Int64, _ high: Int64) -> ClosedRange<Int64> {
            let lower = low == 0 ? Int64.min : low
            let upper = high == 0 ? Int64.max : high
            // Contradictory bounds match nothing, because no revision is Int64.min.
            return lower <= upper ? lower...upper : Int64.min...Int64.min
        }
        modRevisions = bounds(request.minModRevision, request.maxModRevision)
        createRevisions = bounds(request.minCreateRevision, request.maxCreateRevision)
        let isFiltered =
            request.minModRevision != 0 || request.maxModRevision != 0
            || request.minCreateRevision != 0 || request.maxCreateRevision != 0
        target = request.sortTarget
        // A target other than the key implies ascending order, but without an explicit order the
        // limit applies before sorting.
        order = request.sortOrder == .none && target != .key ? .ascend : request.sortOrder
        let isOwnOrder =
            request.sortOrder == .none || (target == .key && request.sortOrder == .ascend)
        isStreamable = request.countOnly || (target == .key && isOwnOrder)
        let canStopAtLimit: Bool = isStreamable || (isOwnOrder && !isFiltered)
        if request.countOnly {
            fetchLimit = 0
        } else if canStopAtLimit && request.limit > 0 {
            fetchLimit = Int(request.limit == .max ? .max : request.limit + 1)
        } else {
            fetchLimit = .max
        }
    }

    func passes(_ version: VersionStorage) -> Bool {
        modRevisions.contains(version.modRevision)
            && createRevisions.contains(version.createRevision)
    }

    /// Drops the key-values that cannot be among the first `limit`, once there are more than `2 *
    /// limit + slack`. Returns whether it dropped any. The caller can keep appending, and sort at
    /// the end.
    func prune(_ versions: inout [KeyVersion], limit: Int, slack: Int) -> Bool {
        guard fetchLimit == .max, versions.count - slack > limit,
            (versions.count - slack) / 2 > limit
        else { return false }
        Bound.sortedKeys.reached()
        switch (target, order) {
        // Must stay in key order, which is what `sort` reverses.
        case (.key, .descend): versions.removeFirst(versions.count - limit)
        default:
            sort(&versions)
            versions.removeLast(versions.count - limit)
        }
        return true
    }

    /// Sorts key-values that are in key order. Ties stay in key order, even when descending.
    func sort(_ versions: inout [KeyVersion]) {
        switch order {
        case .none, .unrecognized: return
        case .ascend, .descend: break
        }
        let isDescending = order == .descend
        switch target {
        case .key, .unrecognized:
            if isDescending { versions.reverse() }
        case .version: sort(&versions, isDescending) { $0.version }
        case .create: sort(&versions, isDescending) { $0.createRevision }
        case .mod: sort(&versions, isDescending) { $0.modRevision }
        case .value:
            sort(&versions, isDescending) { left, right in
                left.withValue { left in right.withValue { compareBytes(left, $0) } }
            }
        }
    }

    private func sort(
        _ versions: inout [KeyVersion], _ isDescending: Bool, by number: (VersionStorage) -> Int64
    ) {
        sort(&versions, isDescending) { left, right in
            let left = number(left)
            let right = number(right)
            if left == right { return 0 }
            return left < right ? -1 : 1
        }
    }

    private func sort(
        _ versions: inout [KeyVersion], _ isDescending: Bool,
        _ compare: (VersionStorage, VersionStorage) -> Int
    ) {
        versions.sort { left, right in
            let order = compare(left.storage, right.storage)
            if order != 0 { return isDescending ? order > 0 : order < 0 }
            return left.storage.withKey { left in right.storage.withKey { compareBytes(left, $0) } }
                < 0
        }
    }
}
