import MartletHTTP2
import NIOCore
import NIOHPACK

/// Fuzzes the assembly of gRPC messages from DATA frames. The first byte of an input selects the
/// chunk size.
public struct MessageFramingTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "grpc-framing"
    /// A description of the input and the checked properties.
    public let summary = """
        length-prefixed gRPC messages: for any chunk size, a simple reference decoder finds the \
        same messages and the same violation
        """
    static let maximumMessageBytes = 1_000

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        let small = WireFrame.message([1, 2, 3])
        let large = WireFrame.message([UInt8](repeating: 5, count: 900))
        return [
            [0] + small + small, [1] + small + WireFrame.message([]) + large, [7] + large + small,
            [3] + WireFrame.message([1], flag: 1), [40] + large.dropLast(10),
        ]
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        guard mutator.once(in: 2) else { return mutator.damage(input) }
        var parts = Self.read(input.dropFirst()).messages.map { WireFrame.message($0) }
        mutator.rearrange(&parts) { part, mutator in
            part = WireFrame.message(mutator.damage(Array(part.dropFirst(5))))
        }
        return [UInt8(mutator.below(64))] + parts.flatMap(\.self).prefixArray(20_000)
    }

    /// The result of decoding a byte stream.
    struct Reading: Equatable {
        var messages: [[UInt8]] = []
        /// Whether a framing violation follows these messages.
        var isViolated = false
    }

    /// Decodes the stream with the reference decoder.
    static func read(_ bytes: ArraySlice<UInt8>) -> Reading {
        var reading = Reading()
        var rest = bytes
        while rest.count >= 5 {
            let head = Array(rest.prefix(5))
            let count = Int(WireFrame.number(head[1...]))
            guard head[0] == 0, count <= maximumMessageBytes else {
                reading.isViolated = true
                return reading
            }
            guard rest.count >= 5 + count else { return reading }
            reading.messages.append(Array(rest.dropFirst(5).prefix(count)))
            rest = rest.dropFirst(5 + count)
        }
        return reading
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        guard let first = input.first else { return Behaviour(isAccepted: false) }
        let found = try Self.assemble(input.dropFirst(), piece: Int(first) + 1)
        try Self.compare(found, Self.read(input.dropFirst()))
        var trace = BehaviourTrace()
        for message in found.messages { trace.note("\(message.count.leadingZeroBitCount)") }
        if found.isViolated { trace.note("violation") }
        return Behaviour(isAccepted: !found.isViolated, trace)
    }

    static func compare(_ found: Reading, _ expected: Reading) throws(PropertyViolation) {
        try require(
            found == expected, "the reference decoder finds the same messages",
            "\(found) and \(expected)")
    }

    private static func assemble(
        _ bytes: ArraySlice<UInt8>, piece: Int
    ) throws(PropertyViolation) -> Reading {
        var reading = Reading()
        var assembly = MessageAssembly()
        var rest = bytes
        while !rest.isEmpty {
            // Surround the chunk with bytes that the decoder must not read.
            let part = rest.prefix(piece)
            let received = [0, 0, 0, 0, 1] + part + [0, 0]
            var range = 5..<(5 + part.count)
            rest = rest.dropFirst(part.count)
            taking: while true {
                switch assembly.take(
                    from: received, &range, maximumMessageBytes: maximumMessageBytes)
                {
                case .message(let message): reading.messages.append(message)
                case .incomplete:
                    try require(range.isEmpty, "every byte is consumed")
                    break taking
                case .violation:
                    reading.isViolated = true
                    return reading
                }
            }
            try require(
                assembly.bytes.count <= min(maximumMessageBytes, bytes.count),
                "no more bytes are buffered than were received")
        }
        return reading
    }
}

/// Fuzzes HPACK decoding with the header blocks of one connection, each prefixed with its length as
/// two big-endian bytes.
public struct HeaderBlockTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "hpack"
    /// A description of the input and the checked properties.
    public let summary = """
        header blocks: the cache returns the same fields as decoding each block, and an oversized \
        header list is rejected
        """
    static let maximumListBytes = 2_000

    /// Creates the target.
    public init() {}

    /// Byte strings that are common in this format.
    public var tokens: [[UInt8]] {
        [
            [0x20], [0x3f, 0xe1, 0x1f], [0x3f, 0x45], [0x40, 1, 0x78, 1, 0x79], [0xbe], [0x83],
            [0x7e],
        ]
    }

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        var encoder = HPACKEncoder(allocator: ByteBufferAllocator())
        let fields = WireFrame.requestFields
        let blocks = [fields, fields, fields + [("token", "t")], fields].map {
            WireFrame.block($0, &encoder)
        }
        let plain: [UInt8] = [0x00, 1, 0x61, 1, 0x62, 0x10, 1, 0x63, 0]
        return [Self.joined(blocks), Self.joined([plain, [0x82, 0x84], plain, [0x82, 0x84]])]
    }

    static func joined(_ blocks: [[UInt8]]) -> [UInt8] {
        blocks.flatMap { [UInt8($0.count >> 8 & 0xff), UInt8($0.count & 0xff)] + $0 }
    }

    static func split(_ input: [UInt8]) -> [[UInt8]] {
        var blocks: [[UInt8]] = []
        var rest = input[...]
        while rest.count >= 2 {
            let count = Int(WireFrame.number(rest.prefix(2)))
            blocks.append(Array(rest.dropFirst(2).prefix(count)))
            rest = rest.dropFirst(2 + count)
        }
        return blocks
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        var blocks = Self.split(input)
        let others = Self.split(mutator.other())
        mutator.rearrange(&blocks, from: others) { block, mutator in
            block =
                mutator.once(in: 3)
                ? WireFrame.block(WireFrame.mutated(WireFrame.requestFields, &mutator))
                : mutator.damage(block)
        }
        return Self.joined(blocks.map { $0.prefixArray(8_000) }.prefix(32).map(\.self))
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var ours = HeaderDecoder<HPACKHeaders>(maximumHeaderListBytes: Self.maximumListBytes) {
            fields, _ in fields
        }
        return try Self.check(input) { block throws(HTTP2ConnectionError) in
            // Embed the block in a larger buffer, as in production.
            return try ours.decode([0xff] + block + [0xff], 1..<(1 + block.count), opening: true)
        }
    }

    /// Compares a decoder with NIOHPACK's, which decodes every block without a cache.
    static func check(
        _ input: [UInt8],
        decode: ([UInt8]) throws(HTTP2ConnectionError) -> HPACKHeaders
    ) throws(PropertyViolation) -> Behaviour {
        var plain = HPACKDecoder(
            allocator: ByteBufferAllocator(), maxDynamicTableSize: 4_096,
            maxHeaderListSize: maximumListBytes)
        var trace = BehaviourTrace()
        for block in split(input) {
            var buffer = ByteBuffer(bytes: block)
            let expected = try? plain.decodeHeaders(from: &buffer)
            let found: HPACKHeaders
            do throws(HTTP2ConnectionError) {
                found = try decode(block)
            } catch {
                try require(expected == nil, "both decoders reject the same input", error.reason)
                trace.note(error.reason)
                return Behaviour(isAccepted: false, trace)
            }
            try require(
                expected.map(contents) == contents(found), "both decoders find the same fields",
                "\(found) and \(String(describing: expected))")
            let bytes = found.reduce(0) { $0 + $1.name.utf8.count + $1.value.utf8.count + 32 }
            try require(bytes <= maximumListBytes, "a header list is bounded", "\(bytes)")
            trace.note("block of \(found.count)")
        }
        return Behaviour(isAccepted: true, trace)
    }

    private static func contents(_ headers: HPACKHeaders) -> [String] {
        headers.map { "\($0.name): \($0.value) \($0.indexable)" }
    }
}
