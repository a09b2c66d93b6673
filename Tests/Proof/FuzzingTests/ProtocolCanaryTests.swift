import EtcdMessages
import EtcdWire
import KVCore
import MartletHTTP2
import NIOHPACK
import Testing

@testable import MartletFuzzing
@testable import MartletHTTP2

/// Whether `body` throws a violation of this property.
func breaks(_ property: String, _ body: () throws -> Void) -> Bool {
    do {
        try body()
        return false
    } catch let breach as PropertyViolation {
        return breach.property == property
    } catch {
        return false
    }
}

/// A put request whose encoder is deliberately wrong.
private struct FaultyPut: HotRequest {
    var put: PutRequest
    var lie = Lie.none

    enum Lie {
        case none
        case size
        case value
    }

    init(_ put: PutRequest, _ lie: Lie) { (self.put, self.lie) = (put, lie) }

    init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        put = try PutRequest(decoding: bytes)
    }

    var encodedSize: Int { encoded.count + (lie == .size ? 1 : 0) }

    func encode(into out: inout [UInt8]) {
        var written = put
        if lie == .value { written.value = [] }
        written.encode(into: &out)
    }
}

@Suite("The fuzz checks of decoders detect each violation")
struct DecoderCanaryTests {
    private let put = RequestSeeds.encoded(RequestSeeds.put("key", "value"))

    private func agree(
        _ bytes: [UInt8], _ decode: (ArraySlice<UInt8>) throws(WireError) -> FaultyPut
    ) throws {
        _ = try Pair.agree(
            bytes, oneofs: .none, canonical: { (_: inout Etcdserverpb_PutRequest) in },
            decode: decode)
    }

    @Test("a request that only one of two decoders rejects is detected") func acceptance() {
        #expect(
            breaks("both decoders reject the same input") {
                try agree(put) { _ throws(WireError) in throw .truncated }
            })
        #expect(
            breaks("both decoders accept the same input") {
                try agree([0x0a, 9]) { _ throws(WireError) in FaultyPut(PutRequest(), .none) }
            })
    }

    @Test("a wrongly encoded request is detected") func encoding() {
        func lying(_ lie: FaultyPut.Lie) throws {
            try agree(put) { bytes throws(WireError) in
                FaultyPut(try PutRequest(decoding: bytes), lie)
            }
        }
        #expect(breaks("encodedSize equals the encoded length") { try lying(.size) })
        #expect(breaks("an encoded value decodes to the same value") { try lying(.value) })
    }

    @Test("a request that the two decoders decode differently is detected") func meaning() {
        let swapped = breaks("both decoders produce the same message") {
            var first = true
            try agree(put) { bytes throws(WireError) in
                var put = try PutRequest(decoding: bytes)
                // Swap only in the first decoding, so that the round-trip check still passes.
                if first { (put.key, put.value) = (put.value, put.key) }
                first = false
                return FaultyPut(put, .none)
            }
        }
        #expect(swapped)
    }

    @Test("overridden oneof fields are ignored, also in nested messages") func oneofs() throws {
        let range = ProtobufTree.serialize([.init(number: 1, wireType: 2, value: .bytes([10, 0]))])
        let empty = ProtobufTree.serialize([.init(number: 2, wireType: 2, value: .bytes([]))])
        #expect(Pair.withoutOverriddenFields(range + empty, .operation) == empty)
        #expect(Pair.withoutOverriddenFields(range + empty, .none) == range + empty)
        let inside = ProtobufTree.serialize([
            .init(number: 3, wireType: 2, value: .bytes(range + empty))
        ])
        let kept = ProtobufTree.serialize([.init(number: 3, wireType: 2, value: .bytes(empty))])
        #expect(Pair.withoutOverriddenFields(inside, .txn) == kept)
    }

    @Test("a generated message that changes in a round trip is detected") func messages() {
        var count = 0
        #expect(
            breaks("a message survives a round trip") {
                _ = try MessageTarget.roundTrip(put, name: "put") { bytes in
                    count += 1
                    return count == 1
                        ? try Etcdserverpb_PutRequest(serializedBytes: bytes) : .init()
                }
            })
    }

    @Test("a response that is not canonical protobuf is detected") func answers() throws {
        let canonical = RequestSeeds.encoded(
            Etcdserverpb_PutResponse.with { $0.header.revision = 3 })
        try ResponseCheck.check(canonical, as: Etcdserverpb_PutResponse.self)
        for wrong in [canonical + [9], canonical.dropLast() + [0x83, 0x00]] {
            #expect(
                breaks("responses are canonical protobuf") {
                    try ResponseCheck.check(wrong, as: Etcdserverpb_PutResponse.self)
                })
        }
    }

    @Test("gRPC messages that differ from the reference decoder's are detected") func framing() {
        let reading = MessageFramingTarget.read(WireFrame.message([1, 2])[...])
        #expect(reading.messages == [[1, 2]])
        #expect(
            breaks("the reference decoder finds the same messages") {
                try MessageFramingTarget.compare(.init(messages: [[1]]), reading)
            })
    }

    @Test("header fields that differ from NIOHPACK's are detected") func headerBlocks() throws {
        let block: [UInt8] = [0x40, 1, 0x61, 1, 0x62]
        let input = HeaderBlockTarget.joined([block, [0xbe]])
        let wrong = HPACKHeaders([("a", "c")])
        #expect(
            breaks("both decoders find the same fields") {
                _ = try HeaderBlockTarget.check(input) { _ in wrong }
            })
        #expect(
            breaks("both decoders reject the same input") {
                _ = try HeaderBlockTarget.check(input) { _ throws(HTTP2ConnectionError) in
                    throw HTTP2ConnectionError(.compressionError, "no")
                }
            })
        #expect(
            breaks("both decoders find the same fields") {
                _ = try HeaderBlockTarget.check(HeaderBlockTarget.joined([[0x80]])) { _ in wrong }
            })
    }
}

@Suite("The fuzz checks of HTTP/2 detect each violation")
struct HTTP2CanaryTests {
    private let head = RequestHead(
        path: "/", timeoutNanoseconds: nil, requiresLeader: false, token: nil, fields: [:])

    private func serverBreach(_ events: [ServerCore.Event]) -> String? {
        var order = ServerOrder()
        do throws(PropertyViolation) {
            for event in events { _ = try order.take(event) }
            return nil
        } catch {
            return error.property
        }
    }

    @Test("out-of-order server events are detected") func serverOrder() {
        let id = StreamID(1)
        let start = ServerCore.Event.request(id, head, isEnd: false)
        let last = ServerCore.Event.message(id, tag: 1_001, [], isLast: true)
        #expect(serverBreach([start, last, .cancelled(id, tag: 1_001)]) == nil)
        #expect(serverBreach([start, start]) == "a stream is opened once")
        let between = "messages arrive between a request and its end"
        #expect(serverBreach([last]) == between)
        #expect(serverBreach([start, last, .ended(id, tag: 1_001)]) == between)
        #expect(
            serverBreach([start, .ended(id, tag: 7)]) == "events carry their stream's tag")
        let cancelled = "only an unfinished stream is cancelled, and only once"
        #expect(serverBreach([.cancelled(id, tag: 1_001)]) == cancelled)
        #expect(serverBreach([.drained(id, tag: 1_001)]) == "only an unfinished stream drains")
        let failed = ServerCore.Event.failed(HTTP2ConnectionError(.protocolError, "x"))
        #expect(serverBreach([failed, start]) == "a failed connection has no events")
        var answered = ServerOrder()
        #expect(
            breaks("a finished stream has no events") {
                _ = try answered.take(start)
                answered.responded(1)
                _ = try answered.take(last)
            })
    }

    @Test("out-of-order client events are detected") func clientOrder() {
        func breach(_ events: [ClientCore.Event]) -> String? {
            var order = ClientOrder()
            do throws(PropertyViolation) {
                for event in events { _ = try order.take(event) }
                return nil
            } catch {
                return error.property
            }
        }
        let end = ClientCore.Event.finished(tag: 1, .responded(.ok, trailers: []))
        #expect(breach([.message(StreamID(1), tag: 1, []), end]) == nil)
        #expect(breach([end, end]) == "no event follows an RPC's end")
        #expect(breach([end, .drained(StreamID(1), tag: 1)]) == "no event follows an RPC's end")
        #expect(breach([.message(StreamID(1), tag: 9, [])]) == "events carry an RPC's tag")
        let failed = ClientCore.Event.failed(HTTP2ConnectionError(.protocolError, "x"))
        #expect(breach([failed, .settingsReceived]) == "a failed connection has no events")
    }

    @Test("events that depend on chunking are detected") func pieces() {
        #expect(
            breaks("chunking does not affect the result") {
                try requireSameMeaning(["request 1"], ["request 1", "ended 1"])
            })
    }

    @Test("sent frames that violate RFC 9113 are detected") func sentFrames() {
        func breach(_ frames: [WireFrame], rest: [UInt8] = [], isServer: Bool = true) -> String? {
            var sent = SentFrames(isServer: isServer)
            do throws(PropertyViolation) {
                try sent.take(frames.flatMap(\.bytes) + rest)
                return nil
            } catch {
                return error.property
            }
        }
        let goAway = WireFrame(type: 7, payload: WireFrame.word(1) + WireFrame.word(1))
        #expect(
            breach([.settings(), .headers(1, [0x88]), .data(1, [1], end: true), goAway]) == nil)
        #expect(breach([], rest: [0, 0]) == "only complete frames are sent")
        #expect(breach([goAway, .ping]) == "nothing follows the GOAWAY of an error")
        #expect(
            breach([.data(1, [], end: true), .data(1, [])]) == "nothing follows a stream's end")
        #expect(breach([.data(2, [])]) == "stream IDs are odd")
        #expect(
            breach([.headers(1, [], endHeaders: false), .ping])
                == "a header block is not interrupted")
        #expect(
            breach([.data(1, .init(repeating: 0, count: 65_537))])
                == "a frame has at most 64 KiB")
        #expect(breach([WireFrame(type: 5, stream: 1)]) == "only frames of RFC 9113 are sent")
        #expect(breach([.windowUpdate(0, 0)]) == "WINDOW_UPDATE is well formed")
        #expect(breach([WireFrame(type: 3, stream: 1)]) == "RST_STREAM is well formed")
        #expect(breach([WireFrame(type: 4, payload: [1])]) == "SETTINGS is well formed")
        #expect(breach([WireFrame(type: 6)]) == "PING is well formed")
        #expect(breach([WireFrame(type: 7)]) == "GOAWAY is well formed")
        #expect(breach([.ping], isServer: false) == "a client begins with the preface")
    }

    @Test("a server that buffers or sends too much is detected") func serverLoad() throws {
        let limits = HTTP2Limits()
        let sane = ServerLoad(
            assemblyBytes: 0, heldBytes: 0, openStreams: 1, unsentBytes: 10, dataBytes: 10,
            sentBytes: 100, responseBytes: 10, grantedBytes: 100, frameCount: 2)
        try sane.check(limits)
        let changes: [(String, (inout ServerLoad) -> Void)] = [
            ("incomplete messages stay within their bound", { $0.assemblyBytes = 1 << 30 }),
            ("at most one incomplete frame is buffered", { $0.heldBytes = 16_394 }),
            ("open streams stay within their bound", { $0.openStreams = 100_001 }),
            ("only responses are queued for sending", { $0.unsentBytes = 2_000 }),
            ("sent DATA stays within the flow-control window", { $0.dataBytes = 101 }),
            ("output is bounded by input", { $0.sentBytes = 20_000 }),
        ]
        for (property, change) in changes {
            var load = sane
            change(&load)
            let wrong = load
            #expect(breaks(property) { try wrong.check(limits) })
        }
    }

    @Test("a client that buffers or sends too much is detected") func clientLoad() throws {
        let sane = ClientLoad(
            heldBytes: 0, assemblyBytes: 0, streams: 2, openCalls: 2, sentBytes: 300,
            receivedBytes: 90)
        try sane.check()
        let changes: [(String, (inout ClientLoad) -> Void)] = [
            ("at most one incomplete frame is buffered", { $0.heldBytes = 16_394 }),
            ("incomplete messages are bounded", { $0.assemblyBytes = 10_001 }),
            ("an RPC holds a stream until it ends", { $0.streams = 1 }),
            ("output is bounded by input", { $0.sentBytes = 9_000 }),
        ]
        for (property, change) in changes {
            var load = sane
            change(&load)
            let wrong = load
            #expect(breaks(property) { try wrong.check() })
        }
    }
}
