/// `etcdserverpb.WatchResponse`. Events are encoded once per revision with `beginEvent` into a
/// buffer of their own, which every watcher's response then shares as its last part.
public struct WatchResponse: Equatable, Sendable {
    /// The watch that the response belongs to; -1 for a stream's progress notification or a
    /// rejected create request.
    public var watchID: Int64 = 0
    /// Whether this is the response to a create request.
    public var created = false
    /// Whether the watch has been canceled.
    public var canceled = false
    /// The compacted revision, if the watch was canceled because its start revision was compacted.
    public var compactRevision: Int64 = 0
    /// Why the watch was canceled.
    public var cancelReason = ""
    /// More events of the same revision follow in the next response.
    public var fragment = false

    /// Creates an empty response for a watch.
    public init(watchID: Int64 = 0) {
        self.watchID = watchID
    }

    /// Returns the number of bytes that `encode` appends.
    public func encodedSize(_ header: ResponseHeader, eventsSize: Int) -> Int {
        header.fieldSize + WireWriter.int64Size(2, watchID)
            + WireWriter.boolSize(3, created) + WireWriter.boolSize(4, canceled)
            + WireWriter.int64Size(5, compactRevision)
            + WireWriter.bytesSize(6, count: cancelReason.utf8.count)
            + WireWriter.boolSize(7, fragment) + eventsSize
    }

    /// Appends the encoded message. `events` holds the encoded events, and may be empty.
    public func encode(
        _ header: ResponseHeader, events: UnsafeRawBufferPointer, into out: inout [UInt8]
    ) {
        header.appendField(to: &out)
        WireWriter.appendInt64(2, watchID, to: &out)
        WireWriter.appendBool(3, created, to: &out)
        WireWriter.appendBool(4, canceled, to: &out)
        WireWriter.appendInt64(5, compactRevision, to: &out)
        WireWriter.appendString(6, cancelReason, to: &out)
        WireWriter.appendBool(7, fragment, to: &out)
        out.append(contentsOf: events)
    }

    /// The kinds of `mvccpb.Event`.
    public enum EventKind: Int32, Sendable {
        /// The key was written.
        case put = 0
        /// The key was deleted: its key-value has key and modification revision only.
        case delete = 1
    }

    /// Starts one element of `events`. Append its key-value with `WireWriter.appendKeyValue(2, …)`
    /// and optionally the previous key-value as field 3, then call `WireWriter.endMessage`.
    @inlinable
    public static func beginEvent(
        _ kind: EventKind, to out: inout [UInt8]
    ) -> WireWriter.OpenMessage {
        let event = WireWriter.beginMessage(11, to: &out)
        WireWriter.appendEnum(1, kind.rawValue, to: &out)
        return event
    }
}
