import EtcdWire

/// One message for one watch stream.
public struct WatchDelivery: Sendable {
    /// The content of a message.
    public enum Kind: Sendable {
        /// The watch was created.
        case created
        /// The create request was rejected, so the watch never existed.
        case rejected(reason: String)
        /// A batch of events. With `fragment`, the rest of the last revision follows.
        case events(EventBatch, fragment: Bool)
        /// The watch has ended. The client canceled it (compact revision 0, no reason), a
        /// compaction passed its undelivered events, or its user lost permission.
        case canceled(compactRevision: Int64, reason: String)
        /// Every event up to the header's revision has been delivered.
        case progress
    }

    /// The watch id of messages that concern no single watch.
    public static let noWatchID: Int64 = -1

    /// The stream that the message is sent on.
    public let stream: UInt64
    /// The watch, or `noWatchID`.
    public let watchID: Int64
    /// The revision for the header. Unless this is a fragment, all of the watch's events up to it
    /// have been delivered with or before this message.
    public let revision: Int64
    /// The content of the message.
    public let kind: Kind

    /// Encodes the `WatchResponse`, with the delivery's revision in its header. Events beyond about
    /// `headBytes` are not copied.
    public func encode(_ header: ResponseHeader, headBytes: Int) -> WatchMessage {
        var header = header
        header.revision = revision
        var response = WatchResponse(watchID: watchID)
        var encoded = EventBatch()
        switch kind {
        case .created:
            response.created = true
        case .rejected(let reason):
            response.created = true
            response.canceled = true
            response.cancelReason = reason
        case .canceled(let compactRevision, let reason):
            response.canceled = true
            response.compactRevision = compactRevision
            response.cancelReason = reason
        case .events(let events, let fragment):
            response.fragment = fragment
            encoded = events
        case .progress:
            break
        }
        var message = WatchMessage()
        message.head.reserveCapacity(64 + min(encoded.byteCount, headBytes))
        response.encode(
            header, events: UnsafeRawBufferPointer(start: nil, count: 0), into: &message.head)
        // Events are the message's last field.
        for index in 0..<encoded.chunkCount {
            if index == 0 || message.head.count < headBytes {
                message.head.append(contentsOf: encoded[chunk: index])
            } else {
                message.rest.append(encoded[chunk: index])
            }
        }
        return message
    }
}

/// An encoded `WatchResponse`. A large one is in pieces, which can be sent in steps.
public struct WatchMessage: Sendable {
    /// The first piece, which includes the first event if there is one. It is usually the whole
    /// message.
    public internal(set) var head: [UInt8] = []
    /// The remaining pieces.
    public internal(set) var rest: [[UInt8]] = []

    /// The size of all pieces.
    public var byteCount: Int { rest.reduce(head.count) { $0 + $1.count } }

    /// The message in one piece.
    public var bytes: [UInt8] { head + rest.joined() }
}

/// Encodes the events of one change, each variant at most once.
struct EventEncoder {
    private let version: VersionStorage
    private let previous: VersionStorage?
    private var plain: [UInt8]?
    private var withPrevious: [UInt8]?

    /// Creates an encoder for a change. The previous value is included only if it has not been
    /// compacted.
    init(_ version: VersionStorage, compactedRevision: Int64) {
        self.version = version
        let isVisible = version.modRevision - 1 >= compactedRevision
        if isVisible, let earlier = version.previous, !earlier.isTombstone {
            previous = earlier
        } else {
            previous = nil
        }
    }

    /// The size of the variants encoded so far.
    var byteCount: Int { (plain?.count ?? 0) + (withPrevious?.count ?? 0) }

    /// Returns the encoded event, with or without the previous key-value.
    mutating func event(prevKV: Bool) -> [UInt8] {
        guard prevKV, let previous else {
            if let plain { return plain }
            let bytes = EventEncoder.encode(version, nil)
            plain = bytes
            return bytes
        }
        if let withPrevious { return withPrevious }
        let bytes = EventEncoder.encode(version, previous)
        withPrevious = bytes
        return bytes
    }

    private static func encode(_ version: VersionStorage, _ previous: VersionStorage?) -> [UInt8] {
        var out: [UInt8] = []
        // The extra capacity covers the integer fields of both key-values.
        let bytes = version.keyLength + version.valueLength
        out.reserveCapacity(
            bytes + 80 + (previous.map { $0.keyLength + $0.valueLength + 64 } ?? 0))
        let event = WatchResponse.beginEvent(version.isTombstone ? .delete : .put, to: &out)
        version.appendKeyValue(2, to: &out)
        previous?.appendKeyValue(3, to: &out)
        WireWriter.endMessage(event, to: &out)
        return out
    }
}
