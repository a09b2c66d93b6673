import NIOCore
import NIOHPACK

/// The HTTP/2 state machine for either end of one connection. It does no I/O: it consumes bytes,
/// and produces events and bytes.
///
/// The owner calls `receive`, then `nextEvent` until it returns `.needsBytes`. It handles each
/// event with the `send…` methods, and writes `outbound` at the end of the batch. `Parsed` is the
/// owner's representation of a decoded header block.
package struct Engine<Parsed>: ~Copyable {
    /// Which end of the connection this is.
    enum Role {
        case server
        case client
    }

    /// An event decoded from the received bytes.
    enum Event {
        /// All received bytes are consumed.
        case needsBytes
        /// The peer opened a stream (server only).
        case opened(StreamID, Parsed, isEnd: Bool)
        /// A header block on an open stream; `opening` for the first one of a response.
        case headers(StreamID, tag: UInt64, Parsed, opening: Bool, isEnd: Bool)
        /// A complete gRPC message; `isLast` when nothing can follow it.
        case message(StreamID, tag: UInt64, [UInt8], isLast: Bool)
        /// The peer ended the stream, and its last message was already delivered.
        case ended(StreamID, tag: UInt64)
        /// The body is malformed or exceeds a limit. The stream is still open, and the owner must
        /// end it.
        case violated(StreamID, tag: UInt64, MessageViolation)
        /// The stream was reset.
        case reset(StreamID, tag: UInt64, HTTP2ErrorCode, isOurs: Bool)
        /// A stream's backlog of unsent bytes has fallen below the threshold.
        case drained(StreamID, tag: UInt64)
        /// The peer sent GOAWAY: it opens no more streams and serves none above `lastStreamID`.
        case goAway(lastStreamID: StreamID, HTTP2ErrorCode)
        /// The peer changed its settings.
        case settingsReceived
        /// The peer acknowledged our PING.
        case pingAcknowledged(UInt64)
        /// The connection has failed. Write the outbound bytes and close it.
        case failed(HTTP2ConnectionError)
    }

    /// The state of a graceful shutdown. It takes two steps (RFC 9113 section 6.8), so that no
    /// request in flight is lost.
    enum Shutdown {
        case none
        /// A GOAWAY with the maximum ID was sent. Requests in flight are still accepted.
        case announced
        /// A GOAWAY with the last stream's ID was sent. Newer streams are refused.
        case final
    }

    let role: Role
    let limits: HTTP2Limits
    package var reader: FrameReader
    var decoder: HeaderDecoder<Parsed>
    package var streams = StreamTable()
    var recentlyReset = RecentlyReset()
    /// The frames to write, which the owner takes with `takeOutbound`.
    var outbound = ByteBuffer()

    /// The last peer stream that was processed, which GOAWAY reports.
    var lastPeerStreamID: UInt32 = 0
    /// The highest stream ID that the peer has used, including refused streams. All above it are
    /// idle.
    var highestPeerStreamID: UInt32 = 0
    var nextLocalStreamID: UInt32 = 1
    var hasReceivedSettings = false
    package var failure: HTTP2ConnectionError?
    var shutdown = Shutdown.none

    var sendWindow = SendWindow(HTTP2Constant.defaultWindowBytes)
    var receiveWindow: ReceiveWindow
    var peerInitialWindowBytes = HTTP2Constant.defaultWindowBytes
    var peerFrameBytes = HTTP2Constant.defaultFrameBytes
    var peerMaximumStreams = Int.max
    var peerTableBytes = HTTP2Constant.defaultHeaderTableBytes
    var owesTableSizeUpdate = false
    /// Whether the peer shrank its HPACK table. The dynamic table is then never used again.
    var hasLostPeerTable = false

    var headerBlock: PartialHeaderBlock?
    var body: BodyCursor?
    /// The total size of the incomplete messages on all streams.
    package var assemblyBytes = 0
    /// While set, a stream fails as soon as it holds more than `smallMessageBytes` of a message.
    var rejectsLargeMessages: Bool = false
    static var smallMessageBytes: Int { 1_024 }
    /// The round-robin queue of streams with unsent bytes.
    var ready = CircularBuffer<UInt32>()
    var drained = CircularBuffer<UInt32>()
    /// The total size of the send queues of all streams.
    package var unsentBytes = 0
    /// The memory that the send queues and the incomplete messages occupy.
    var capacity: (unsent: Int, partial: Int) = (0, 0)
    /// False while the socket is full. DATA then waits in the streams' queues.
    package var isWritable = true

    var controlGuard: FloodGuard
    var resetGuard: FloodGuard

    /// A header block whose CONTINUATION frames are still to come.
    struct PartialHeaderBlock {
        var streamID: UInt32
        var endStream: Bool
        var bytes: [UInt8]
        var continuations = 0
    }

    /// The unprocessed part of a DATA frame.
    struct BodyCursor {
        var streamID: UInt32
        var range: Range<Int>
        var endStream: Bool
    }

    /// The payload of the PING whose acknowledgement shows that the first GOAWAY has arrived.
    static var shutdownPing: UInt64 { 0x6d61_7274_6c65_7400 }
    /// The payload of the keepalive PING that is sent to an idle peer.
    static var keepalivePing: UInt64 { 0x6d61_7274_6c65_7401 }
    /// The maximum size of a sent frame, which is small enough that streams take turns.
    static var largestFrameSent: Int { 65_536 }
    /// The largest buffer that an idle connection retains. It is not charged to any memory budget.
    static var maxRetainedOutboundBytes: Int { 8_192 }

    init(
        role: Role, limits: HTTP2Limits,
        parse: @escaping (HPACKHeaders, _ opening: Bool) -> Parsed
    ) {
        self.role = role
        self.limits = limits
        reader = FrameReader(expectsPreface: role == .server)
        decoder = HeaderDecoder(
            maximumHeaderListBytes: limits.decodedHeaderListBytes, parse: parse)
        receiveWindow = ReceiveWindow(
            max(limits.connectionReceiveWindowBytes, HTTP2Constant.defaultWindowBytes))
        controlGuard = FloodGuard(
            burst: limits.controlFrameBurst, perSecond: limits.controlFramesPerSecond)
        resetGuard = FloodGuard(
            burst: limits.streamResetBurst, perSecond: limits.streamResetsPerSecond)
    }

    /// Writes our half of the connection preface. Call it once, before anything else.
    mutating func start() {
        var settings: [(identifier: UInt16, value: Int)] = [
            (SettingIdentifier.initialWindowSize, limits.streamReceiveWindowBytes),
            (SettingIdentifier.maximumHeaderListSize, limits.maximumHeaderListBytes),
        ]
        switch role {
        case .server:
            settings.append(
                (SettingIdentifier.maximumConcurrentStreams, limits.maximumConcurrentStreams))
        case .client:
            outbound.writeBytes(HTTP2Constant.preface)
            settings.append((SettingIdentifier.enablePush, 0))
        }
        outbound.writeSettingsFrame(settings)
        let increment = limits.connectionReceiveWindowBytes - HTTP2Constant.defaultWindowBytes
        if increment > 0 { outbound.writeWindowUpdateFrame(0, increment: increment) }
    }

    /// Accepts bytes from the peer. All events from earlier bytes must have been taken. The time is
    /// used only to refill the flood limits.
    package mutating func receive(_ bytes: ByteBuffer, nowNanoseconds: UInt64) {
        guard failure == nil else { return }
        precondition(body == nil, "all events must be taken before more bytes are received")
        controlGuard.refill(nowNanoseconds: nowNanoseconds)
        resetGuard.refill(nowNanoseconds: nowNanoseconds)
        reader.append(bytes)
    }

    /// Returns the next event from the received bytes.
    mutating func nextEvent() -> Event {
        guard failure == nil else { return .needsBytes }
        do throws(HTTP2ConnectionError) {
            while true {
                if body != nil, let event = continueBody() { return event }
                guard let frame = try reader.next() else { break }
                if let event = try handle(frame) { return event }
            }
        } catch {
            fail(error)
            return .failed(error)
        }
        reader.releaseConsumed()
        pump()
        while let id = drained.popFirst() {
            if let slot = streams.find(id), !hasResponded(slot) {
                return .drained(StreamID(id), tag: streams[slot].tag)
            }
        }
        return .needsBytes
    }

    /// Fails the connection and queues a GOAWAY with the error.
    mutating func fail(_ error: HTTP2ConnectionError) {
        guard failure == nil else { return }
        failure = error
        reader.discardAll()
        body = nil
        headerBlock = nil
        outbound.writeGoAwayFrame(
            lastStreamID: lastPeerStreamID, error.code, reason: error.reason)
    }

    /// Starts a graceful shutdown. The peer may open no new streams, and open ones continue.
    package mutating func beginShutdown() {
        guard case .none = shutdown, failure == nil else { return }
        shutdown = .announced
        outbound.writeGoAwayFrame(
            lastStreamID: HTTP2Constant.maximumStreamID, .noError, reason: "")
        outbound.writePingFrame(Self.shutdownPing, acknowledge: false)
    }

    /// Takes the second step of a graceful shutdown, which tells the peer what it may retry.
    mutating func refuseNewStreams() {
        guard shutdown != .final, failure == nil else { return }
        shutdown = .final
        outbound.writeGoAwayFrame(lastStreamID: lastPeerStreamID, .noError, reason: "")
    }

    /// Whether a graceful shutdown is complete, so that the connection can be closed.
    var isShutDown: Bool {
        if case .final = shutdown { streams.count == 0 } else { false }
    }

    // MARK: Streams

    /// Resets a stream with an error code, and drops its unsent bytes.
    package mutating func resetStream(_ id: StreamID, _ code: HTTP2ErrorCode) {
        guard failure == nil, let slot = streams.find(id.rawValue) else { return }
        writeReset(id.rawValue, code)
        removeStream(slot)
    }

    mutating func writeReset(_ id: UInt32, _ code: HTTP2ErrorCode) {
        outbound.writeResetStreamFrame(id, code)
        recentlyReset.insert(id)
    }

    /// Resets a stream on which the peer violated the protocol. It counts against the peer's reset
    /// limit, because the peer can provoke such resets ("MadeYouReset", CVE-2025-8671).
    mutating func streamError(
        _ slot: Int, _ code: HTTP2ErrorCode
    ) throws(HTTP2ConnectionError) -> Event? {
        try countStreamReset()
        let id = streams[slot].id
        let tag = streams[slot].tag
        let isSilent = hasResponded(slot)
        writeReset(id, code)
        removeStream(slot)
        return isSilent ? nil : .reset(StreamID(id), tag: tag, code, isOurs: true)
    }

    /// Returns whether a server has finished the response and is only sending its remaining bytes.
    /// The owner gets no more events for such a stream.
    func hasResponded(_ slot: Int) -> Bool {
        role == .server && streams[slot].unsentEnd != nil
    }

    mutating func removeStream(_ slot: Int) {
        // Usually no stream has a buffer, which saves this copy.
        if capacity != (0, 0) {
            let stream: Stream = streams[slot]
            unsentBytes -= stream.unsentBytes
            assemblyBytes -= stream.assembly.bytes.count
            capacity.unsent -= stream.unsent?.storageCapacity ?? 0
            capacity.partial -= stream.assembly.bytes.capacity
        }
        streams.remove(slot)
    }

    /// Frees the tables that a burst of streams has left. Call it between read batches.
    mutating func shrinkTables() {
        guard streams.shrink() else { return }
        ready = CircularBuffer(Array(ready))
        drained = CircularBuffer(Array(drained))
    }

    mutating func closeRemote(_ slot: Int) {
        streams[slot].isRemoteClosed = true
        if streams[slot].isLocalClosed { removeStream(slot) }
    }

    /// Closes our side after END_STREAM was written. A server that responds before the request is
    /// complete resets the stream, so that the client stops sending (RFC 9113 section 8.1).
    mutating func closeLocal(_ slot: Int) {
        streams[slot].isLocalClosed = true
        if streams[slot].isRemoteClosed {
            removeStream(slot)
        } else if role == .server {
            writeReset(streams[slot].id, .noError)
            removeStream(slot)
        }
    }

    /// Returns whether a stream has not been opened yet.
    func isIdle(_ id: UInt32) -> Bool {
        let isPeers = (id % 2 == 1) == (role == .server)
        switch (role, isPeers) {
        case (.server, true): return id > highestPeerStreamID
        case (.client, false): return id >= nextLocalStreamID
        case (.server, false), (.client, true): return true
        }
    }

    /// Counts a reset stream against the flood limit.
    mutating func countStreamReset() throws(HTTP2ConnectionError) {
        guard resetGuard.take() else {
            throw HTTP2ConnectionError(.enhanceYourCalm, "too many streams reset")
        }
    }

    /// Counts a control frame against the flood limit. Such frames are cheap to send but cost us
    /// work.
    mutating func countControlFrame() throws(HTTP2ConnectionError) {
        guard controlGuard.take() else {
            throw HTTP2ConnectionError(.enhanceYourCalm, "too many control frames")
        }
    }
}
