import MartletBounds

/// Obsolete segments that wait outside the log until it needs them.
///
/// A large store fills many segments between two snapshots, and zero-filling them would write the
/// log twice. Recovery reads every segment of the log, so these get a temporary name instead, which
/// the next start deletes.
///
/// Invariant: the rename of a listed file is durable, if the file exists.
struct SegmentReserve {
    /// Their former numbers, in ascending order.
    private var segments: [UInt64] = []

    var isEmpty: Bool { segments.isEmpty }
    var count: Int { segments.count }

    func hasAny(before segment: UInt64) -> Bool { segments.first ?? .max < segment }

    private static func file(_ segment: UInt64) -> String { "spare-\(segment).tmp" }

    /// Plans to take the oldest segments out of the log, and to remove the reserve's surplus.
    ///
    /// - Parameters:
    ///   - firstReusable: earlier segments are removed.
    ///   - capacity: the number of segments to keep.
    /// - Returns: the steps, and the segments to `add` once those have succeeded.
    mutating func retire(_ obsolete: [UInt64], firstReusable: UInt64, capacity: Int)
        -> (steps: [DiskStep], kept: [UInt64])
    {
        let staying: [UInt64] = Array(segments.filter { $0 >= firstReusable }.prefix(capacity))
        var steps: [DiskStep] = segments.filter { !staying.contains($0) }.map {
            .remove(file: Self.file($0))
        }
        segments = staying
        var kept: [UInt64] = []
        for segment in obsolete {
            let file: String = SegmentName.file(segment)
            if segment >= firstReusable, segments.count + kept.count < capacity {
                kept.append(segment)
                steps.append(.rename(file: file, to: Self.file(segment)))
            } else {
                steps.append(.remove(file: file))
            }
            // Proceed in order and sync after each, so that a crash cannot leave a gap.
            steps.append(.syncDirectory)
        }
        return (steps, kept)
    }

    mutating func add(_ kept: [UInt64]) { segments = (segments + kept).sorted() }

    /// Returns the name of a file to recycle.
    mutating func take() -> String {
        Bound.reservedSegments.reached()
        return Self.file(segments.removeLast())
    }
}
