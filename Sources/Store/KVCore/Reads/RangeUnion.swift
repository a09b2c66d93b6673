/// A union of key ranges, with membership tests in logarithmic time.
struct RangeUnion: Sendable {
    /// The upper bound of a piece.
    enum End: Sendable {
        /// The piece ends before this key.
        case before(ArraySlice<UInt8>)
        /// The piece is unbounded.
        case never

        /// Returns whether this end is after the key.
        func isAfter(_ key: ArraySlice<UInt8>) -> Bool { key.withUnsafeBytes { isAfter($0) } }

        func isAfter(_ key: UnsafeRawBufferPointer) -> Bool {
            switch self {
            case .before(let end): end.withUnsafeBytes { compareBytes(key, $0) } < 0
            case .never: true
            }
        }

        /// Returns whether this end is at or after another end.
        func reaches(_ other: End) -> Bool {
            switch (self, other) {
            case (.never, _): true
            case (.before, .never): false
            case (.before(let end), .before(let other)): compareBytes(end, other) >= 0
            }
        }
    }

    private struct Piece {
        let start: ArraySlice<UInt8>
        var end: End
    }

    /// The pieces in ascending order; no two overlap or touch.
    private var pieces: [Piece] = []

    init(_ ranges: [KeyRange]) {
        let all = ranges.filter { !$0.isEmpty }.map { Piece(start: $0.start, end: $0.end) }
        for piece in all.sorted(by: { compareBytes($0.start, $1.start) < 0 }) {
            guard let last = pieces.last, last.end.reaches(.before(piece.start)) else {
                pieces.append(piece)
                continue
            }
            if !last.end.reaches(piece.end) { pieces[pieces.count - 1].end = piece.end }
        }
    }

    var isEmpty: Bool { pieces.isEmpty }

    /// Adds a range, and merges the pieces that it touches.
    mutating func insert(_ range: KeyRange) {
        guard !range.isEmpty else { return }
        var last: Int = range.start.withUnsafeBytes(countOfPieces)
        let extends: Bool = last > 0 && pieces[last - 1].end.reaches(.before(range.start))
        let first: Int = extends ? last - 1 : last
        var merged: Piece = extends ? pieces[first] : Piece(start: range.start, end: range.end)
        if !merged.end.reaches(range.end) { merged.end = range.end }
        while last < pieces.count, merged.end.reaches(.before(pieces[last].start)) {
            if !merged.end.reaches(pieces[last].end) { merged.end = pieces[last].end }
            last += 1
        }
        pieces.replaceSubrange(first..<last, with: CollectionOfOne(merged))
    }

    /// Returns the end of the piece that contains this key, or nil if none does.
    func end(from key: ArraySlice<UInt8>) -> End? {
        let low = key.withUnsafeBytes(countOfPieces)
        guard low > 0, pieces[low - 1].end.isAfter(key) else { return nil }
        return pieces[low - 1].end
    }

    /// The smallest key of the union that is not below this one.
    func first(from key: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        let low = key.withUnsafeBytes(countOfPieces)
        if low > 0, pieces[low - 1].end.isAfter(key) { return key }
        return low < pieces.count ? pieces[low].start : nil
    }

    private func countOfPieces(startingAtOrBefore key: UnsafeRawBufferPointer) -> Int {
        var low = 0
        var high = pieces.count
        while low < high {
            let middle = (low + high) / 2
            if pieces[middle].start.withUnsafeBytes({ compareBytes($0, key) }) <= 0 {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return low
    }

    func contains(_ key: ArraySlice<UInt8>) -> Bool { key.withUnsafeBytes { contains($0) } }

    func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        let low = countOfPieces(startingAtOrBefore: key)
        return low > 0 && pieces[low - 1].end.isAfter(key)
    }

    /// The disjoint ranges that it consists of, ascending.
    var ranges: [KeyRange] {
        pieces.map { piece in
            var range = KeyRange(key: piece.start, rangeEnd: [0])
            if case .before(let end) = piece.end { range.bound = .before(end) }
            return range
        }
    }

    /// The keys that are in both.
    func intersection(_ other: RangeUnion) -> RangeUnion {
        var common = RangeUnion([])
        var left = pieces[...]
        var right = other.pieces[...]
        while let a = left.first, let b = right.first {
            let start = compareBytes(a.start, b.start) < 0 ? b.start : a.start
            let end = a.end.reaches(b.end) ? right.removeFirst().end : left.removeFirst().end
            if end.isAfter(start) { common.pieces.append(Piece(start: start, end: end)) }
        }
        return common
    }
}

extension KeyRange {
    /// The range's exclusive end. A single key ends at its successor, the key with a zero byte
    /// appended.
    var end: RangeUnion.End {
        switch bound {
        case .single: .before(start + [0])
        case .unbounded: .never
        case .before(let end): .before(end)
        }
    }
}
