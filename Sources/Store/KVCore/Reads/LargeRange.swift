import EtcdWire

/// A range that is too large to serve at once, and is measured and then encoded in steps.
///
/// Every later view has the same data at the range's revision, until a compaction passes it. Each
/// step may therefore read from a different view, and no view is held while a client is slow. The
/// range is scanned twice, because the response's length must precede its first byte. A
/// `RangeStream` in key order needs only one pass.
public struct LargeRange: Sendable {
    /// The result of one step.
    public enum Step: Sendable {
        /// The first pass has not reached the end of the range.
        case measuring
        /// The size of the `RangeResponse`. The following steps return its bytes.
        case measured(byteCount: Int)
        /// The next bytes of the response. For a `RangeStream`, one whole message or nothing.
        case bytes([UInt8], isLast: Bool)
    }

    private enum Phase {
        case measuring
        /// The header comes next.
        case measured
        case encoding
        /// The single pass of a `RangeStream`.
        case streaming
        case finished
    }

    /// The revision the range is read at.
    public let revision: Int64
    /// Inside a transaction, the number of changes of the next revision that the range also sees.
    private let includedChanges: UInt32
    /// Whether the key-values are the `prev_kvs` of a `DeleteRangeResponse`.
    private(set) var isDeletion = false
    var header: ResponseHeader
    private let options: RangeOptions
    private let limit: Int
    private let keysOnly: Bool
    private let whole: KeyRange
    private let filter: ReservedKeyFilter?

    private var phase = Phase.measuring
    private var isStream: Bool = false
    /// The part of the range that this pass has yet to visit.
    private var rest: KeyRange
    /// The number of keys in the range.
    private var count: Int64 = 0
    /// The number of key-values in the response.
    private var selected = 0
    private var more = false
    private var byteCount = 0
    /// The number of key-values encoded so far.
    private var encodedCount = 0
    /// For an order other than key order: the key-values collected so far, and after sorting those
    /// of the response.
    private var sorted: [KeyVersion] = []

    init(
        _ request: RangeRequest, revision: Int64, includedChanges: UInt32 = 0,
        header: ResponseHeader, _ filter: ReservedKeyFilter? = nil
    ) {
        self.includedChanges = includedChanges
        self.revision = revision
        self.header = header
        self.filter = filter
        options = RangeOptions(request)
        let requestedLimit: Int = request.limit > 0 ? Int(request.limit) : .max
        limit = request.countOnly ? 0 : requestedLimit
        keysOnly = request.keysOnly
        whole = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
        rest = whole
    }

    /// Creates the response of a deletion with `prev_kv`, which reads its range as of just before
    /// the deletion.
    init(_ deletion: DeleteRangeRequest, revision: Int64, includedChanges: UInt32) {
        var request = RangeRequest()
        request.key = deletion.key
        request.rangeEnd = deletion.rangeEnd
        self.init(
            request, revision: revision, includedChanges: includedChanges,
            header: ResponseHeader(revision: revision + 1))
        isDeletion = true
    }

    /// Whether the response is not in key order. Such a range retains its key-values until it is
    /// encoded.
    public var isSorted: Bool { !options.isStreamable }

    /// The number of key-values that the range retains.
    var heldKeys: Int { sorted.count }

    /// Whether the next step needs a view. A range that has already been sorted does not.
    var needsView: Bool { phase == .measuring || (options.isStreamable && phase != .finished) }

    /// Advances by about `visits` versions and `bytes` bytes, and by at least one key. It must not be
    /// called after the last bytes. The view must be at least as new as the request.
    mutating func step(on view: StoreView?, visits: Int, bytes: Int) throws(EtcdError) -> Step {
        if let view {
            precondition(view.revision >= revision, "the view is older than the range's revision")
            guard revision >= view.compactedRevision else { throw .compacted }
        }
        // Keep the view alive until the reads finish; it could otherwise be released before them.
        defer { withExtendedLifetime(view?.lifetime) {} }
        switch phase {
        case .measuring: return measure(on: view, visits: visits)
        case .measured, .encoding:
            if options.isStreamable { return encode(on: view, visits: visits, bytes: bytes) }
            return isStream ? streamSorted(bytes: bytes) : encodeSorted(bytes: bytes)
        case .streaming: return stream(on: view, visits: visits, bytes: bytes)
        case .finished: preconditionFailure("a range was advanced after its last bytes")
        }
    }

    /// Visits the live versions of the remaining keys until `isEnough`. Returns the key to resume
    /// from, or nil at the end.
    private func visit(
        on view: StoreView?, visits: Int, isEnough: () -> Bool, _ body: (VersionStorage) -> Void
    ) -> [UInt8]? {
        guard let view else { preconditionFailure("this range step needs a view") }
        var visited = 0
        var next: [UInt8]?
        view.tree.scan(rest, deletedBy: revision) { head in
            if visited > 0, visited >= visits || isEnough() {
                next = head.withKey { [UInt8]($0) }
                return false
            }
            visited += 1
            if let version = visibleVersion(of: head, steps: &visited), !version.isTombstone {
                body(version)
            }
            return true
        }
        return next
    }

    @inline(__always)
    private func visibleVersion(of head: VersionStorage, steps: inout Int) -> VersionStorage? {
        if let filter, filter.hides(head) { return nil }
        // A key changes at most once per revision.
        if includedChanges > 0, let version = head.version(at: revision + 1, steps: &steps),
            version.subRevision < includedChanges
        {
            return version
        }
        return head.version(at: revision, steps: &steps)
    }

    // MARK: - RangeStream

    /// Call before the first step, for a request that has passed `RangeStream.check`.
    mutating func beginStream() {
        precondition(phase == .measuring && count == 0, "the range has already begun")
        isStream = true
        if !isSorted { phase = .streaming }
    }

    /// A sort target without an order implies ascending order by that target, as in `Range`.
    private mutating func streamSorted(bytes: Int) -> Step {
        var out: [UInt8] = []
        let message: WireWriter.OpenMessage = RangeStreamResponse.begin(to: &out)
        let most: Int = encodedCount == 0 ? RangeStream.firstMessagePairs : .max
        appendSorted(upTo: min(selected, most), bytes: bytes, to: &out)
        if encodedCount == selected {
            header.appendField(to: &out)
            RangeResponse.appendTail(more: more, count: count, to: &out)
            phase = .finished
            sorted = []
        }
        WireWriter.endMessage(message, to: &out)
        return .bytes(out, isLast: phase == .finished)
    }

    private mutating func stream(on view: StoreView?, visits: Int, bytes: Int) -> Step {
        var out: [UInt8] = []
        let message: WireWriter.OpenMessage = RangeStreamResponse.begin(to: &out)
        let before: Int = selected
        let next: [UInt8]?
        if hasAll(more: more, found: 0) {
            next = countRest(on: view, visits: visits)
        } else {
            let most: Int = before == 0 ? RangeStream.firstMessagePairs : .max
            if before > 0 { out.reserveCapacity(bytes + bytes / 8) }
            var count = count
            var selected = selected
            var more = more
            next = visit(
                on: view, visits: visits,
                isEnough: { out.count >= bytes || selected == most || hasAll(more: more, found: 0) }
            ) { version in
                count += 1
                guard selected < limit else { return more = true }
                selected += 1
                version.appendKeyValue(2, keysOnly: keysOnly, to: &out)
            }
            self.count = count
            self.selected = selected
            self.more = more
        }
        if let next {
            rest.start = next[...]
            guard selected > before else { return .bytes([], isLast: false) }
        } else {
            header.appendField(to: &out)
            RangeResponse.appendTail(more: more && limit > 0, count: count, to: &out)
            phase = .finished
        }
        WireWriter.endMessage(message, to: &out)
        return .bytes(out, isLast: phase == .finished)
    }

    // MARK: - The first pass

    private mutating func measure(on view: StoreView?, visits: Int) -> Step {
        if let next = hasAll(more: more, found: sorted.count)
            ? countRest(on: view, visits: visits) : select(on: view, visits: visits)
        {
            rest.start = next[...]
            return .measuring
        }
        more = more && limit > 0
        if isSorted { finishSorting() }
        byteCount += header.fieldSize
        byteCount +=
            isDeletion
            ? WireWriter.int64Size(2, count) : RangeResponse.tailSize(more: more, count: count)
        phase = .measured
        rest = whole
        return .measured(byteCount: byteCount)
    }

    /// Whether the remaining keys only add to the count, and none of them is hidden.
    private func hasAll(more: Bool, found: Int) -> Bool {
        filter == nil && (options.isStreamable ? more || limit == 0 : found == options.fetchLimit)
    }

    /// Counts the remaining keys. Returns the key to resume from, or nil at the end.
    private mutating func countRest(on view: StoreView?, visits: Int) -> [UInt8]? {
        guard let view else { preconditionFailure("this range step needs a view") }
        var counter = KeyCounter(revision: revision, budget: max(visits, 1))
        rest.withPositions { span in
            view.tree.count(span, &counter) { head, budget in
                var steps: Int = 0
                defer { budget -= steps }
                return visibleVersion(of: head, steps: &steps)?.isTombstone == false
            }
        }
        count += Int64(counter.count)
        return counter.next?.withKey { [UInt8]($0) }
    }

    /// Selects the response's key-values. Returns the key to resume from, or nil at the end.
    private mutating func select(on view: StoreView?, visits: Int) -> [UInt8]? {
        var count = count
        var selected = selected
        var more = more
        var size = byteCount
        var found = sorted
        sorted = []
        let next = visit(
            on: view, visits: visits, isEnough: { hasAll(more: more, found: found.count) }
        ) { version in
            count += 1
            guard options.passes(version) else { return }
            if options.isStreamable {
                if selected == limit {
                    more = true
                } else {
                    selected += 1
                    size += version.fieldSize(keysOnly: keysOnly)
                }
            } else if found.count < options.fetchLimit {
                found.append(KeyVersion(version))
                more = options.prune(&found, limit: limit, slack: visits / 4) || more
            }
        }
        self.count = count
        self.selected = selected
        byteCount = size
        sorted = found
        self.more = more
        return next
    }

    private mutating func finishSorting() {
        options.sort(&sorted)
        if sorted.count > limit {
            sorted.removeLast(sorted.count - limit)
            more = true
        }
        selected = sorted.count
        byteCount = sorted.reduce(0) { $0 + $1.storage.fieldSize(keysOnly: keysOnly) }
    }

    // MARK: - The second pass

    private mutating func encode(on view: StoreView?, visits: Int, bytes: Int) -> Step {
        var out = beginBytes(bytes)
        var given = encodedCount
        let selected = selected
        if given < selected {
            let next = visit(
                on: view, visits: visits, isEnough: { out.count >= bytes || given == selected }
            ) { version in
                guard given < selected, options.passes(version) else { return }
                given += 1
                version.appendKeyValue(isDeletion ? 3 : 2, keysOnly: keysOnly, to: &out)
            }
            if let next { rest.start = next[...] }
        }
        self.encodedCount = given
        return endBytes(out)
    }

    private mutating func encodeSorted(bytes: Int) -> Step {
        var out = beginBytes(bytes)
        appendSorted(upTo: selected, bytes: bytes, to: &out)
        return endBytes(out)
    }

    private mutating func appendSorted(upTo end: Int, bytes: Int, to out: inout [UInt8]) {
        let first: Int = encodedCount
        while encodedCount < end, out.count < bytes || encodedCount == first {
            sorted[encodedCount].storage.appendKeyValue(2, keysOnly: keysOnly, to: &out)
            encodedCount += 1
        }
    }

    private mutating func beginBytes(_ bytes: Int) -> [UInt8] {
        var out: [UInt8] = []
        // The last key-value may exceed the limit. If it is large, the reallocation is cheap by
        // comparison.
        out.reserveCapacity(min(bytes + bytes / 8, byteCount))
        if phase == .measured {
            if isDeletion {
                DeleteRangeResponse.append(header, deleted: count, to: &out)
            } else {
                header.appendField(to: &out)
            }
            phase = .encoding
        }
        return out
    }

    private mutating func endBytes(_ bytes: consuming [UInt8]) -> Step {
        var out = bytes
        if encodedCount == selected {
            if !isDeletion { RangeResponse.appendTail(more: more, count: count, to: &out) }
            phase = .finished
            sorted = []
        }
        byteCount -= out.count
        precondition(
            byteCount >= 0 && (phase == .encoding || byteCount == 0),
            "the two passes over a range differ")
        return .bytes(out, isLast: phase == .finished)
    }
}
