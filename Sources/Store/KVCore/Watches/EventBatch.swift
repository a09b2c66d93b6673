import MartletBounds

/// Encoded events for one watcher, in order. Each is field 11 of a `WatchResponse`.
///
/// Small events are joined into chunks, so that sending and freeing a large batch takes few steps.
/// An event that is a chunk by itself is shared between the watchers that get it.
public struct EventBatch: Sendable {
    private static let chunkBytes: Int = 64 << 10

    private var closed: [[UInt8]] = []
    private var open: [UInt8] = []
    /// The size of all events.
    public private(set) var byteCount: Int = 0

    var isEmpty: Bool { byteCount == 0 }

    var chunkCount: Int { isEmpty ? 0 : closed.count + 1 }

    /// One or more whole events.
    subscript(chunk index: Int) -> [UInt8] { index < closed.count ? closed[index] : open }

    /// Adds an event. No chunk of several events exceeds `fragmentBytes`.
    mutating func append(_ event: [UInt8], fragmentBytes: Int) {
        if isEmpty {
            open = event
        } else if open.count + event.count <= min(fragmentBytes, Self.chunkBytes) {
            open.append(contentsOf: event)
        } else {
            closed.append(open)
            open = event
        }
        byteCount += event.count
    }

    /// Returns the events and leaves the batch empty.
    mutating func take() -> EventBatch {
        var taken = EventBatch()
        swap(&taken, &self)
        return taken
    }

    /// Splits the batch between chunks into parts of at most `limit` bytes, or of one event.
    func fragments(ofBytes limit: Int) -> [EventBatch] {
        var parts: [EventBatch] = [EventBatch()]
        for index in 0..<chunkCount {
            let chunk = self[chunk: index]
            if index > 0, parts[parts.count - 1].byteCount + chunk.count > limit {
                Bound.watchFragment.reached()
                parts.append(EventBatch())
            }
            parts[parts.count - 1].append(chunk, fragmentBytes: 0)
        }
        return parts
    }
}
