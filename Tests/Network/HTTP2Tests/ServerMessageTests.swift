import EtcdWire
import NIOCore
import Testing

@testable import MartletHTTP2

@Suite("Request messages and responses in the server core")
struct ServerMessageTests {
    private func messages(_ events: [ServerHarness.Event]) -> [[UInt8]] {
        events.compactMap { if case .message(_, _, let bytes, _) = $0 { bytes } else { nil } }
    }

    @Test("a message split into DATA frames at any byte is reassembled") func fragmentation() {
        let message = Array("a message of some length".utf8)
        let bytes = grpcMessage(message)
        for first in 0...bytes.count {
            for second in [first, (first + bytes.count) / 2, bytes.count] where second >= first {
                let server = ServerHarness()
                server.open(1)
                server.feed(
                    TestFrame.data(1, Array(bytes[..<first])),
                    .data(1, Array(bytes[first..<second])),
                    .data(1, Array(bytes[second...]), end: true))
                let last = second < bytes.count
                #expect(
                    server.events.dropFirst()
                        == (last
                            ? [.message(1, tag: 1_001, message, isLast: true)]
                            : [
                                .message(1, tag: 1_001, message, isLast: false),
                                .ended(1, tag: 1_001),
                            ]))
                #expect(server.assemblyBytes == 0)
            }
        }
    }

    @Test("several messages in one frame are delivered one by one") func severalMessages() {
        let server = ServerHarness()
        server.open(1)
        let parts: [[UInt8]] = [[1], [], [2, 3], Array(repeating: 4, count: 900)]
        server.feed(TestFrame.data(1, parts.flatMap { grpcMessage($0) }, end: true))
        #expect(messages(server.events) == parts)
        #expect(
            server.events.last == .message(1, tag: 1_001, parts[3], isLast: true))
    }

    @Test("a request can end without a message, in HEADERS, DATA or trailers") func ends() {
        let server = ServerHarness()
        server.open(1, end: true)
        server.open(3)
        server.feed(TestFrame.data(3, [], end: true))
        server.open(5)
        server.feed(TestFrame.headers(5, hpackBlock([("x", "y")]), end: true))
        #expect(
            server.events == [
                .request(1, path: "/etcdserverpb.KV/Put", isEnd: true),
                .request(3, path: "/etcdserverpb.KV/Put", isEnd: false), .ended(3, tag: 1_003),
                .request(5, path: "/etcdserverpb.KV/Put", isEnd: false), .ended(5, tag: 1_005),
            ])
    }

    @Test("messages on interleaved streams are reassembled independently") func interleaving() {
        let server = ServerHarness()
        server.open(1)
        server.open(3)
        let one = grpcMessage([1, 1, 1, 1])
        let three = grpcMessage([3, 3])
        server.feed(
            TestFrame.data(1, Array(one[..<3])), .data(3, Array(three[..<6])),
            .data(1, Array(one[3...])), .data(3, Array(three[6...])))
        #expect(messages(server.events) == [[1, 1, 1, 1], [3, 3]])
    }

    /// Sends one invalid body, and returns the status that the client receives.
    private func status(
        of body: [TestFrame], limits: HTTP2Limits = HTTP2Limits()
    ) -> (code: String?, message: String?, frames: [TestFrame], events: [ServerHarness.Event]) {
        let server = ServerHarness(limits: limits)
        server.open(1)
        server.feed(body.flatMap(\.bytes))
        let sent = server.sent().filter { $0.type != 8 }
        let fields = sent.first.map { hpackFields($0.payload) } ?? [:]
        return (fields["grpc-status"], fields["grpc-message"], sent, server.events)
    }

    @Test("an invalid message is rejected with grpc-go's status") func violations() {
        var limits = HTTP2Limits()
        limits.maximumMessageBytes = 10
        let large = status(of: [.data(1, [0, 0, 0, 0, 11])], limits: limits)
        #expect(large.code == "8")
        #expect(large.message == "grpc: received message larger than max (11 vs. 10)")
        #expect(large.frames.map(\.type) == [1, 3])
        #expect(large.frames[0].flags == 5)
        #expect(large.frames[1] == .reset(1, 0))
        #expect(large.events.last == .cancelled(1, tag: 1_001))

        let fits = status(
            of: [.data(1, grpcMessage(Array(repeating: 1, count: 10)))], limits: limits)
        #expect(fits.code == nil)

        let compressed = status(of: [.data(1, grpcMessage([1], flag: 1))])
        #expect(compressed.code == "13")
        #expect(
            compressed.message == "grpc: compressed flag set with identity or empty encoding")
        #expect(status(of: [.data(1, grpcMessage([1], flag: 2))]).code == "13")
        let truncated = status(of: [.data(1, [0, 0, 0, 0, 9, 1], end: true)])
        #expect(truncated.code == "13" && truncated.message == "unexpected EOF")
        let trailers = TestFrame.headers(1, hpackBlock([("x", "y")]), end: true)
        #expect(status(of: [.data(1, [0, 0, 0]), trailers]).message == "unexpected EOF")
    }

    @Test("the total size of incomplete messages is bounded across streams") func assemblyBound() {
        var limits = HTTP2Limits()
        limits.maximumAssemblyBytes = 1_000
        let server = ServerHarness(limits: limits)
        for index in 0..<4 {
            let stream = UInt32(index * 2 + 1)
            server.open(stream)
            server.feed(TestFrame.data(stream, [0, 0, 0, 8, 0] + Array(repeating: 1, count: 300)))
        }
        #expect(server.events.last == .cancelled(7, tag: 1_007))
        #expect(server.assemblyBytes == 900)
        server.feed(TestFrame.reset(1, 8))
        #expect(server.assemblyBytes == 600)
    }

    @Test("an overloaded connection rejects large messages early, and assembles small ones")
    func overload() {
        let server = ServerHarness()
        server.core.engine.rejectsLargeMessages = true
        let (large, small) = (grpcMessage(Array(repeating: 1, count: 5_000)), grpcMessage([1, 2]))
        server.open(1)
        server.feed(TestFrame.data(1, Array(large.prefix(2_000))))
        #expect(server.events.last == .cancelled(1, tag: 1_001) && server.assemblyBytes == 0)
        let status = server.sent().first { $0.type == 1 }.map { hpackFields($0.payload) }
        #expect(status?["grpc-message"] == "etcdserver: too many requests")
        server.open(3)
        server.feed(TestFrame.data(3, Array(small.dropLast())))
        server.feed(TestFrame.data(3, [2]))
        #expect(messages(server.events) == [[1, 2]])
    }

    @Test("a message larger than the stream's window is received")
    func largeMessage() {
        var limits = HTTP2Limits()
        limits.streamReceiveWindowBytes = 65_535
        limits.connectionReceiveWindowBytes = 65_535
        let server = ServerHarness(limits: limits)
        server.open(1)
        let message = Array(repeating: UInt8(5), count: 1_000_000)
        let bytes = grpcMessage(message)
        var granted = 65_535
        var connectionGranted = 65_535
        var position = 0
        while position < bytes.count {
            let count = min(16_384, bytes.count - position, granted, connectionGranted)
            guard count > 0 else {
                Issue.record("the server stopped replenishing its window at \(position)")
                return
            }
            let next = position + count
            server.feed(TestFrame.data(1, Array(bytes[position..<next]), end: next == bytes.count))
            granted -= count
            connectionGranted -= count
            position = next
            for frame in server.sent() where frame.type == 8 {
                let increment = Int(word(frame.payload[...]))
                if frame.stream == 0 {
                    connectionGranted += increment
                } else {
                    granted += increment
                }
            }
        }
        #expect(messages(server.events) == [message])
    }

    // MARK: Responses

    @Test("a unary response consists of headers, one message and trailers") func unaryAnswer() {
        let server = ServerHarness()
        server.react = { harness, event in
            guard case .message(let id, _, let message, _) = event else { return }
            harness.core.sendMessage(StreamID(id)) { $0.writeBytes(message.reversed()) }
            harness.core.finish(StreamID(id), .ok, trailers: [])
        }
        server.open(1)
        server.feed(TestFrame.data(1, grpcMessage([1, 2, 3]), end: true))
        let sent = server.sent()
        #expect(
            sent == [
                .headers(1, ResponseBlocks.head), .data(1, grpcMessage([3, 2, 1])),
                .headers(1, ResponseBlocks.trailersOK, end: true),
            ])
        #expect(server.openStreams == 0)
    }

    @Test("an error response is one header block, with the detail as a trailer") func errorAnswer()
    {
        let server = ServerHarness()
        server.open(1, end: true)
        server.core.finish(
            StreamID(1), GRPCStatus(.leaseNotFound), trailers: [("martlet-detail", "100%")])
        let sent = server.sent()
        #expect(sent.count == 1 && sent[0].flags == 5)
        #expect(
            hpackFields(sent[0].payload) == [
                ":status": "200", "content-type": "application/grpc", "grpc-status": "5",
                "grpc-message": "etcdserver: requested lease not found",
                "martlet-detail": "100%25",
            ])
    }

    @Test("a response that ends before its request resets the stream") func earlyAnswer() {
        let server = ServerHarness()
        server.open(1)
        server.core.finish(StreamID(1), GRPCStatus(.unavailable, "x"), trailers: [])
        #expect(server.sent().map(\.type) == [1, 3])
        // DATA that was already in flight is ignored.
        server.feed(TestFrame.data(1, grpcMessage([1]), end: true))
        #expect(server.takeEvents().count == 1)
        #expect(server.sent().isEmpty)
    }

    @Test("a rejected request gets an error response and never reaches the service")
    func refusedRequests() {
        let server = ServerHarness()
        server.open(1, fields: requestFields([("content-type", "text/plain")]))
        server.feed(TestFrame.data(1, [1, 2, 3], end: true))
        let sent = server.sent()
        #expect(sent.map(\.type) == [1, 3])
        #expect(hpackFields(sent[0].payload)[":status"] == "415")
        #expect(server.events.isEmpty && server.openStreams == 0)
    }

    @Test("oversized metadata fails only its own stream") func largeMetadata() {
        let server = ServerHarness()
        server.open(1)
        let fields = Array(repeatElement(("x", String(repeating: "v", count: 1_000)), count: 70))
        for (stream, count) in [(3, 20), (5, 70)] as [(UInt32, Int)] {
            let block = hpackBlock(requestFields + fields.prefix(count))
            server.feed(
                TestFrame.headers(
                    stream, Array(block.prefix(16_384)), endHeaders: block.count <= 16_384))
            for start in stride(from: 16_384, to: block.count, by: 16_384) {
                let end = min(start + 16_384, block.count)
                server.feed(
                    TestFrame.continuation(
                        stream, Array(block[start..<end]), end: end == block.count))
            }
        }
        let refusal = server.sent().first { $0.type == 1 }
        #expect(refusal?.stream == 5)
        #expect(hpackFields(refusal?.payload ?? [])["grpc-status"] == "8")
        server.feed(TestFrame.data(1, grpcMessage([7]), end: true))
        #expect(messages(server.events) == [[7]])
        #expect(server.heads.count == 2)
    }

    /// The gzip compression of "compressed " repeated 40 times.
    private static let compressed: [UInt8] = [
        0x1f, 0x8b, 0x08, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0xff, 0x4b, 0xce, 0xcf, 0x2d, 0x28,
        0x4a, 0x2d, 0x2e, 0x4e, 0x4d, 0x51, 0x48, 0x1e, 0x65, 0x0e, 0x1d, 0x26, 0x00, 0x8d, 0x80,
        0xbf, 0xce, 0xb8, 0x01, 0x00, 0x00,
    ]

    @Test("compressed messages are decompressed, and may be mixed with uncompressed ones")
    func compressedMessages() {
        let server = ServerHarness()
        server.open(1, fields: requestFields([("grpc-encoding", "gzip")]))
        let bytes = grpcMessage(Self.compressed, flag: 1) + grpcMessage([1])
        for byte in bytes { server.feed(TestFrame.data(1, [byte])) }
        server.feed(TestFrame.data(1, grpcMessage(Self.compressed, flag: 1), end: true))
        let text = Array(String(repeating: "compressed ", count: 40).utf8)
        #expect(messages(server.events) == [text, [1], text])
        #expect(server.assemblyBytes == 0)
    }

    @Test("a corrupt, truncated, oversized or unannounced compressed message ends its stream")
    func badCompression() {
        var damaged = Self.compressed
        damaged[20] ^= 1
        let cases: [(fields: [(String, String)], message: [UInt8], limit: Int, status: String)] = [
            ([("grpc-encoding", "gzip")], damaged, 440, "13"),
            ([("grpc-encoding", "gzip")], Array(Self.compressed.dropLast(3)), 440, "13"),
            ([("grpc-encoding", "gzip")], Self.compressed, 439, "8"),
            ([], Self.compressed, 440, "13"),
        ]
        for (fields, message, limit, status) in cases {
            var limits = HTTP2Limits()
            limits.maximumMessageBytes = limit
            let server = ServerHarness(limits: limits)
            server.open(1, fields: requestFields(fields))
            server.feed(TestFrame.data(1, grpcMessage(message, flag: 1)))
            #expect(server.events.last == .cancelled(1, tag: 1_001))
            let end = server.sent().first { $0.type == 1 }
            #expect(hpackFields(end?.payload ?? [])["grpc-status"] == status)
        }
    }

    @Test("responses on closed streams are dropped") func goneStreams() {
        let server = ServerHarness()
        server.open(1)
        server.feed(TestFrame.reset(1, 8))
        #expect(server.takeEvents().last == .cancelled(1, tag: 1_001))
        #expect(!server.send(1, [1]))
        server.core.finish(StreamID(1), .ok, trailers: [])
        server.core.finish(StreamID(99), .ok, trailers: [])
        #expect(server.sent().isEmpty)
    }

    @Test("nothing can be sent after a response has been finished") func afterTheEnd() {
        let server = ServerHarness()
        server.open(1)
        server.core.sendMessage(StreamID(1)) { $0.writeRepeatingByte(1, count: 100_000) }
        server.core.finish(StreamID(1), .ok, trailers: [])
        #expect(!server.send(1, [1]))
        server.core.finish(StreamID(1), GRPCStatus(.internal), trailers: [])
        server.feed(TestFrame.windowUpdate(0, 100_000), .windowUpdate(1, 100_000))
        let sent = server.sent()
        #expect(sent.count { $0.type == 1 } == 2)
    }

    @Test("the service gets no events for a stream that it has finished") func silenceAfterFinish()
    {
        let server = ServerHarness()
        server.open(1)
        // The response waits for the window, so the stream is still open.
        server.core.sendMessage(StreamID(1)) { $0.writeRepeatingByte(1, count: 100_000) }
        server.core.finish(StreamID(1), .ok, trailers: [])
        _ = server.takeEvents()
        server.feed(TestFrame.data(1, grpcMessage([1])), .data(1, [0, 0], end: true))
        server.feed(TestFrame.reset(1, 8))
        #expect(server.events.isEmpty)
        #expect(server.openStreams == 0)
    }
}
