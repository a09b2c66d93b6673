import EtcdWire
import MartletHTTP2
import MartletTestSupport
import NIOCore
import NIOHPACK

/// Fuzzes the HTTP/2 server with bytes from a client, starting with the connection preface.
public struct HTTP2ServerTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "http2-server"
    /// A description of the input and the checked properties.
    public let summary = """
        a server's HTTP/2, HPACK and gRPC framing: well-formed frames, ordered events, bounded \
        memory and output, no output after a failure, and independence from chunking
        """

    /// Creates the target.
    public init() {}

    /// Byte strings that are common in this format.
    public var tokens: [[UInt8]] {
        [WireFrame.settings(), .acknowledgement, .ping, .windowUpdate(0, 1)].map(\.bytes)
            + [[0x88], [0x3f, 0xe1, 0x1f], [0x20], [0x40, 1, 0x78, 1, 0x79], [0xbe]]
    }

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        var encoder = HPACKEncoder(allocator: ByteBufferAllocator())
        func head(_ more: [(String, String)] = []) -> [UInt8] {
            WireFrame.block(WireFrame.requestFields + more, &encoder)
        }
        func conversation(_ frames: [WireFrame]) -> [UInt8] {
            WireFrame.preface + ([.settings()] + frames).flatMap(\.bytes)
        }
        let message = WireFrame.message([10, 1, 97, 18, 1, 98])
        let unary: [WireFrame] = [
            .headers(1, head()), .data(1, message, end: true), .headers(3, head()),
            .data(3, message, end: true), .ping, .acknowledgement,
        ]
        let long = WireFrame.message([UInt8](repeating: 7, count: 3_000))
        let streaming: [WireFrame] = [
            .windowUpdate(0, 1 << 20), .headers(1, head([("grpc-timeout", "5S")])),
            .data(1, Array(long.prefix(900))), .data(1, Array(long.dropFirst(900))),
            .data(1, message + message), .windowUpdate(1, 500), .data(1, [], end: true),
        ]
        let split = head([("token", "abc"), ("hasleader", "true")])
        let broken: [WireFrame] = [
            .headers(1, Array(split.prefix(5)), endHeaders: false),
            WireFrame(type: 9, flags: 4, stream: 1, payload: Array(split.dropFirst(5))),
            WireFrame(type: 2, stream: 1, payload: [0, 0, 0, 0, 16]),
            WireFrame(type: 3, stream: 1, payload: WireFrame.word(8)),
            .settings([(4, 100), (5, 20_000), (1, 0), (3, 10)]), .headers(3, head()),
            .data(3, WireFrame.message([UInt8](repeating: 1, count: 400)), end: true),
            .settings([(4, 65_535)]), .windowUpdate(3, 1_000),
        ]
        return [conversation(unary), conversation(streaming), conversation(broken)]
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        guard !mutator.once(in: 30), input.starts(with: WireFrame.preface) else {
            return mutator.damage(input)
        }
        return WireFrame.preface
            + WireFrame.mutate(
                input.dropFirst(WireFrame.preface.count), fields: WireFrame.requestFields, &mutator)
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var random = Seeded(seed: stableHash(input))
        let isTight = random.next() % 2 == 0
        if random.next() % 2 == 0 {
            // Inject faults: the socket is sometimes full, and the service resets streams and shuts
            // down.
            var driver = ServerDriver(isTight: isTight, faults: random)
            try driver.run(input, piece: 1 << Int(random.next() % 12))
            return driver.behaviour
        }
        var whole = ServerDriver(isTight: isTight)
        try whole.run(input, piece: Int.max)
        var pieces = ServerDriver(isTight: isTight)
        try pieces.run(input, piece: 1 + Int(random.next() % 40))
        try requireSameMeaning(whole.order.meaning, pieces.order.meaning)
        return whole.behaviour
    }
}

/// Checks that the same bytes produced the same events when chunked differently.
func requireSameMeaning(_ whole: [String], _ pieces: [String]) throws(PropertyViolation) {
    try require(whole == pieces, "chunking does not affect the result", "\(whole) and \(pieces)")
}

/// Drives a server as its channel handler does, and checks its guarantees.
struct ServerDriver: ~Copyable {
    private var core: ServerCore
    private let limits: HTTP2Limits
    private var faults: Seeded?
    private var sent = SentFrames(isServer: true)
    private var trace = BehaviourTrace()
    private(set) var order = ServerOrder()
    /// The total size of the responses so far.
    private var responseBytes = 0
    /// An upper bound on the connection's flow-control window that the peer has granted.
    private var grantedBytes = 65_535
    private var frameCount = 1

    init(isTight: Bool, faults: Seeded? = nil) {
        var limits = HTTP2Limits()
        limits.maximumMessageBytes = 5_000
        limits.maximumAssemblyBytes = 10_000
        limits.outboundBatchBytes = 4_000
        limits.drainedBytes = 100
        if isTight {
            limits.maximumConcurrentStreams = 3
            limits.streamReceiveWindowBytes = 2_000
            limits.controlFrameBurst = 12
            limits.streamResetBurst = 3
            limits.controlFramesPerSecond = 0
            limits.streamResetsPerSecond = 0
        }
        self.limits = limits
        self.faults = faults
        core = ServerCore(limits: limits)
    }

    var behaviour: Behaviour { Behaviour(isAccepted: order.failure == nil, trace) }

    mutating func run(_ input: [UInt8], piece: Int) throws(PropertyViolation) {
        try sent.takeAll(from: &core.engine)
        countGrants(input)
        var position = 0
        while position < input.count {
            let end = min(input.count, position + min(piece, input.count))
            if faults != nil { injectFault() }
            core.engine.receive(
                ByteBuffer(bytes: input[position..<end]), nowNanoseconds: UInt64(position + 1))
            try takeEvents()
            try sent.takeAll(from: &core.engine)
            try load(piece: end - position).check(limits)
            position = end
        }
        core.engine.isWritable = true
        try takeEvents()
        try sent.takeAll(from: &core.engine)
    }

    /// Adds up the window that all WINDOW_UPDATE frames of an input can grant.
    private mutating func countGrants(_ input: [UInt8]) {
        let frames = WireFrame.split(input.dropFirst(WireFrame.preface.count)).frames
        frameCount += frames.count
        for frame in frames where frame.type == 8 && frame.payload.count == 4 {
            grantedBytes += Int(WireFrame.number(frame.payload) & 0x7fff_ffff)
        }
    }

    private mutating func injectFault() {
        switch faults!.next() % 8 {
        case 0: core.engine.isWritable = false
        case 1, 2: core.engine.isWritable = true
        case 3 where faults!.next() % 8 == 0: core.engine.beginShutdown()
        case 4:
            let id = UInt32(faults!.next() % 8)
            if order.isOpen(id) {
                core.engine.resetStream(StreamID(id), .cancel)
                order.forget(id)
            }
        default: break
        }
    }

    private mutating func takeEvents() throws(PropertyViolation) {
        while true {
            let event = core.nextEvent()
            if case .needsBytes = event { return }
            let kind = try order.take(event)
            trace.note(kind)
            react(to: event)
        }
    }

    /// Responds like a service. The behaviour depends only on the stream ID.
    private mutating func react(to event: borrowing ServerCore.Event) {
        switch event {
        case .request(let id, _, let isEnd):
            core.setTag(id, ServerOrder.tag(id))
            if id.rawValue % 16 == 7 { finish(id, GRPCStatus(.keyNotFound)) }
            if isEnd { finish(id, .ok) }
        case .message(let id, _, let message, let isLast):
            responseBytes += 2 * message.count
            if id.rawValue % 8 == 5 {
                core.beginMessage(id, byteCount: 2 * message.count)
                core.engine.continueMessage(id, message)
                // Fail in the middle of a message: the peer must see a reset.
                if isLast, message.count % 4 == 3 { return finish(id, GRPCStatus(.keyNotFound)) }
                core.engine.continueMessage(id, message)
            } else {
                core.sendMessage(id) { buffer in
                    buffer.writeBytes(message)
                    buffer.writeBytes(message)
                }
            }
            if isLast { finish(id, .ok) }
        case .ended(let id, _): finish(id, .ok)
        case .needsBytes, .cancelled, .drained, .failed: break
        }
    }

    private mutating func finish(_ id: StreamID, _ status: GRPCStatus) {
        core.finish(id, status, trailers: [("martlet-detail", "x")])
        order.responded(id.rawValue)
    }

    private func load(piece: Int) -> ServerLoad {
        ServerLoad(
            assemblyBytes: core.engine.assemblyBytes,
            heldBytes: core.engine.reader.heldByteCount - piece,
            openStreams: core.engine.streams.count, unsentBytes: core.engine.unsentBytes,
            dataBytes: sent.dataBytes, sentBytes: sent.byteCount, responseBytes: responseBytes,
            grantedBytes: grantedBytes, frameCount: frameCount)
    }
}

/// Checks a connection's buffered and sent bytes against their limits.
struct ServerLoad {
    var assemblyBytes: Int
    /// The buffered input bytes, excluding the last chunk.
    var heldBytes: Int
    var openStreams: Int
    var unsentBytes: Int
    var dataBytes: Int
    var sentBytes: Int
    /// The total size of the service's responses.
    var responseBytes: Int
    /// An upper bound on the DATA bytes that the peer has allowed.
    var grantedBytes: Int
    /// An upper bound on the number of received frames.
    var frameCount: Int

    /// The longest reply that the engine sends for one frame without involving the service: a
    /// rejection that quotes the request, percent-encoded.
    private static let maximumReplyBytes = 5_000

    func check(_ limits: HTTP2Limits) throws(PropertyViolation) {
        try require(
            assemblyBytes <= limits.maximumAssemblyBytes,
            "incomplete messages stay within their bound", "\(assemblyBytes)")
        try require(heldBytes <= 16_393, "at most one incomplete frame is buffered", "\(heldBytes)")
        try require(
            openStreams <= limits.maximumConcurrentStreams,
            "open streams stay within their bound", "\(openStreams)")
        try require(
            unsentBytes <= responseBytes + 500 * frameCount,
            "only responses are queued for sending",
            "\(unsentBytes)")
        try require(dataBytes <= grantedBytes, "sent DATA stays within the flow-control window")
        try require(
            sentBytes <= 1_024 + 2 * responseBytes + Self.maximumReplyBytes * frameCount,
            "output is bounded by input", "\(sentBytes) bytes for \(frameCount) frames")
    }
}

/// Checks the event order that `GRPCService` relies on: a request, its messages, its end, and
/// nothing after that.
struct ServerOrder {
    private var open: Set<UInt32> = []
    private var ended: Set<UInt32> = []
    private var finished: Set<UInt32> = []
    /// Why the connection failed, once it has.
    private(set) var failure: UInt32?
    /// The events that do not depend on how the input was chunked.
    private(set) var meaning: [String] = []

    static func tag(_ id: StreamID) -> UInt64 { UInt64(id.rawValue) + 1_000 }

    func isOpen(_ id: UInt32) -> Bool { open.contains(id) }

    /// Records that the service has reset the stream.
    mutating func forget(_ id: UInt32) { open.remove(id) }

    /// Records that the service has responded. It must receive no more events for the stream.
    mutating func responded(_ id: UInt32) { finished.insert(id) }

    /// Checks the next event and returns its kind.
    mutating func take(_ event: borrowing ServerCore.Event) throws(PropertyViolation) -> String {
        try require(failure == nil, "a failed connection has no events")
        switch event {
        case .needsBytes: return "needsBytes"
        case .request(let id, let head, let isEnd):
            try require(open.insert(id.rawValue).inserted, "a stream is opened once", "\(id)")
            if isEnd { ended.insert(id.rawValue) }
            meaning.append("request \(id) \(head.path) \(isEnd)")
            return isEnd ? "request whole" : "request"
        case .message(let id, let tag, let message, let isLast):
            try check(id, tag)
            if isLast { ended.insert(id.rawValue) }
            meaning.append("message \(id) \(stableHash(message)) \(isLast)")
            return isLast ? "last message" : "message"
        case .ended(let id, let tag):
            try check(id, tag)
            ended.insert(id.rawValue)
            meaning.append("ended \(id)")
            return "ended"
        case .cancelled(let id, _):
            try require(
                open.remove(id.rawValue) != nil && !finished.contains(id.rawValue),
                "only an unfinished stream is cancelled, and only once", "\(id)")
            meaning.append("cancelled \(id)")
            return "cancelled"
        case .drained(let id, _):
            try require(
                open.contains(id.rawValue) && !finished.contains(id.rawValue),
                "only an unfinished stream drains", "\(id)")
            return "drained"
        case .failed(let error):
            failure = error.code.rawValue
            meaning.append("failed \(error.reason)")
            return "failed \(error.reason)"
        }
    }

    private func check(_ id: StreamID, _ tag: UInt64) throws(PropertyViolation) {
        try require(
            open.contains(id.rawValue) && !ended.contains(id.rawValue),
            "messages arrive between a request and its end", "\(id)")
        try require(!finished.contains(id.rawValue), "a finished stream has no events", "\(id)")
        try require(tag == Self.tag(id), "events carry their stream's tag", "\(tag) on \(id)")
    }
}
