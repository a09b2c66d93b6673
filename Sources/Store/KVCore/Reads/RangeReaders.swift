import EtcdWire
import MartletBounds

/// The large ranges that a member is reading, and the views that it reads them from.
///
/// All ranges read from the newest view, so that slow clients do not retain old states of the map.
/// A range that a compaction overtakes is finished from the last view before it, if that takes at
/// most `heldSweeps`: as in etcd, a compaction does not fail reads in progress. Only one thread may
/// use this value, and that thread also releases the views.
public struct RangeReaders: Sendable {
    /// The maximum number of key-values that all sorted ranges together may retain.
    public static let maxSortedKeys = 4 << 20
    /// The number of sweeps that a view from before a compaction survives.
    public static let heldSweeps = 10

    private struct Reader {
        let id: UInt64
        var range: LargeResponse
        /// The last view before a compaction above the range's revision.
        var held: StoreView?
        var sweepsHeld = 0
    }

    // In start order. There are few, and a step costs far more than a linear search.
    private var readers: [Reader] = []
    private var newest: StoreView?
    private let maxSortedKeys: Int

    /// Creates an empty set of readers.
    public init(maxSortedKeys: Int = RangeReaders.maxSortedKeys) {
        self.maxSortedKeys = maxSortedKeys
    }

    /// The number of ranges being read.
    public var count: Int { readers.count }

    /// The number of retained views.
    package var viewCount: Int { (newest == nil ? 0 : 1) + readers.count { $0.held != nil } }

    /// Starts reading a range. The view must be at least as new as the range and every earlier
    /// view.
    public mutating func start(_ id: UInt64, _ range: LargeResponse, on view: StoreView) {
        use(view)
        readers.append(Reader(id: id, range: range))
    }

    /// Switches to a newer view. Ranges that its compaction has overtaken keep the previous one.
    public mutating func use(_ view: StoreView) {
        for index in readers.indices
        where readers[index].held == nil && readers[index].range.needsView
            && readers[index].range.revision < view.compactedRevision
        {
            readers[index].held = newest
        }
        newest = view
    }

    /// Advances a range by about `visits` keys and `bytes` bytes. Returns nil if the range has
    /// already finished, failed or been cancelled.
    public mutating func step(
        _ id: UInt64, visits: Int, bytes: Int
    ) throws(EtcdError) -> LargeResponse.Step? {
        guard let index = readers.firstIndex(where: { $0.id == id }) else { return nil }
        do throws(EtcdError) {
            let view = readers[index].held ?? newest
            // The view was released while the client was slow, and no newer one has been supplied.
            if view == nil, readers[index].range.needsView { throw .compacted }
            let step = try readers[index].range.step(on: view, visits: visits, bytes: bytes)
            if !readers[index].range.needsView { readers[index].held = nil }
            if readers.reduce(0, { $0 + $1.range.heldKeys }) > maxSortedKeys {
                Bound.sortedRanges.reached()
                throw .tooManyRequests
            }
            if case .bytes(_, isLast: true) = step { end(id) }
            return step
        } catch {
            end(id)
            throw error
        }
    }

    /// Stops reading a range.
    public mutating func end(_ id: UInt64) {
        readers.removeAll { $0.id == id }
        if readers.isEmpty { newest = nil }
    }

    /// Releases old views. Call this about once per second.
    ///
    /// Pass `isIdle` if no step has run since the last sweep because all clients are slow. The
    /// newest view is then released too, and the next step needs a call of `use` first.
    public mutating func sweep(isIdle: Bool) {
        if isIdle { newest = nil }
        for index in readers.indices where readers[index].held != nil {
            readers[index].sweepsHeld += 1
            if readers[index].sweepsHeld > Self.heldSweeps { readers[index].held = nil }
        }
    }
}
