import EtcdJSON
import EtcdMessages
import EtcdWire
import MartletJSONCoding
import SwiftProtobuf

/// Fuzzes the JSON gateway's transcoder. The first byte of an input selects the message type. The
/// second selects the direction: JSON to protobuf if even, protobuf to JSON if odd.
public struct JSONTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "json"
    /// A description of the input and the checked properties.
    public let summary = """
        the JSON gateway's transcoder: a typed error, or the same message as SwiftProtobuf decodes; \
        encoded JSON survives a round trip
        """
    /// Byte strings that are common in this format.
    public let tokens = [
        "\"", "{", "}", "[", "]", ",", ":", "\\", "\\u0041", "\\ud83e\\udd9c", "null", "true",
        "false", "-1", "1e3", "\"9223372036854775807\"", "\"YQ==\"", "{}", "\"key\":", "\"limit\":",
        "\"rangeEnd\":", "\"success\":[{\"request_txn\":", "\"filters\":[\"NOPUT\",1]",
    ].map { Array($0.utf8) }
    private let transcodings = [
        Transcoding(.rangeRequest, Etcdserverpb_RangeRequest.self),
        Transcoding(.txnRequest, Etcdserverpb_TxnRequest.self),
        Transcoding(.watchRequest, Etcdserverpb_WatchRequest.self),
        Transcoding(.memberAddRequest, Etcdserverpb_MemberAddRequest.self),
        Transcoding(.alarmRequest, Etcdserverpb_AlarmRequest.self),
        Transcoding(.rangeResponse, Etcdserverpb_RangeResponse.self),
        Transcoding(.txnResponse, Etcdserverpb_TxnResponse.self),
        Transcoding(.watchResponse, Etcdserverpb_WatchResponse.self),
        Transcoding(.statusResponse, Etcdserverpb_StatusResponse.self),
        Transcoding(.hashKVResponse, Etcdserverpb_HashKVResponse.self),
    ]

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        let messages: [(UInt8, [UInt8])] =
            [
                (0, RequestSeeds.encoded(RequestSeeds.sortedRange)),
                (1, RequestSeeds.encoded(RequestSeeds.txn)),
                (1, RequestSeeds.encoded(RequestSeeds.outer)),
                (2, RequestSeeds.encoded(RequestSeeds.watch)),
                (
                    3,
                    RequestSeeds.encoded(Etcdserverpb_MemberAddRequest.with { $0.peerUrls = ["a"] })
                ),
                (
                    5,
                    RequestSeeds.encoded(
                        Etcdserverpb_RangeResponse.with {
                            $0.header.revision = 3
                            $0.kvs = [.with { $0.key = .init("k".utf8) }, .init()]
                            $0.more = true
                            $0.count = 9
                        })
                ), (9, RequestSeeds.encoded(Etcdserverpb_HashKVResponse.with { $0.hash = .max })),
            ]
        return messages.flatMap { selector, message in
            var text: [UInt8] = [selector, 0]
            // This cannot fail, because the seeds are valid messages.
            try? transcodings[Int(selector)].name.appendJSON(message[...], to: &text)
            return [text, [selector, 1] + message]
        }
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        guard input.count > 2 else { return mutator.damage(input) }
        var head = Array(input[..<2])
        if mutator.once(in: 20) { head[0] = UInt8(mutator.below(transcodings.count)) }
        let body = Array(input[2...])
        return head
            + (head[1] % 2 == 0 ? mutator.damage(body) : ProtobufTree.mutate(body, &mutator))
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        guard input.count >= 2 else { return Behaviour(isAccepted: false) }
        let transcoding = transcodings[Int(input[0]) % transcodings.count]
        let content = Array(input[2...])
        return input[1] % 2 == 0
            ? try transcoding.checkText(content) : try transcoding.checkMessage(content)
    }
}

/// A message type of the transcoder's table, paired with its generated type.
struct Transcoding: Sendable {
    let name: MessageName
    let checkText: @Sendable ([UInt8]) throws(PropertyViolation) -> Behaviour
    let checkMessage: @Sendable ([UInt8]) throws(PropertyViolation) -> Behaviour

    init<Generated: Message & Equatable>(_ name: MessageName, _ type: Generated.Type) {
        self.name = name
        checkText = { text throws(PropertyViolation) in
            try Transcoding.check(text, type) { text throws(JSONReader.ParseError) in
                try name.messages(inJSON: text, maxCount: 1)
            }
        }
        checkMessage = { message throws(PropertyViolation) in
            try Transcoding.check(message, type) { message, text throws(WireError) in
                try name.appendJSON(message[...], to: &text)
            }
        }
    }

    /// Decodes JSON from a client and compares the result with SwiftProtobuf's.
    static func check<Generated: Message & Equatable>(
        _ text: [UInt8], _ type: Generated.Type,
        read: ([UInt8]) throws(JSONReader.ParseError) -> [[UInt8]]
    ) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        trace.note(Generated.protoMessageName)
        let message: [UInt8]
        do throws(JSONReader.ParseError) {
            guard let first = try read(text).first else {
                return Behaviour(isAccepted: true, trace)
            }
            message = first
        } catch {
            try require(error.offset <= text.count, "an error offset is within the input")
            trace.note(String(error.reason.prefix(12)))
            return Behaviour(isAccepted: false, trace)
        }
        guard let ours = decoded(message, as: type) else {
            throw PropertyViolation("decoded JSON is a valid protobuf message")
        }
        for field in RawField.split(message[...]) ?? [] { trace.note("field \(field.number)") }
        var options = JSONDecodingOptions()
        options.messageDepthLimit = 1_000
        // SwiftProtobuf rejects some input that etcd's gateway accepts.
        if let theirs = try? Generated(jsonUTF8Bytes: text, options: options) {
            try require(
                ours == theirs, "SwiftProtobuf decodes the JSON to the same message",
                "\(ours) and \(theirs)")
            trace.note("agreed")
        }
        return Behaviour(isAccepted: true, trace)
    }

    /// Encodes a possibly invalid message as JSON and checks the result with SwiftProtobuf.
    static func check<Generated: Message & Equatable>(
        _ message: [UInt8], _ type: Generated.Type,
        write: ([UInt8], inout [UInt8]) throws(WireError) -> Void
    ) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        trace.note(Generated.protoMessageName)
        var text: [UInt8] = []
        do throws(WireError) {
            try write(message, &text)
        } catch {
            trace.note(String("\(error)".prefix { $0 != "(" }))
            return Behaviour(isAccepted: false, trace)
        }
        var options = JSONDecodingOptions()
        options.messageDepthLimit = 1_000
        guard let read = try? Generated(jsonUTF8Bytes: text, options: options) else {
            throw PropertyViolation(
                "SwiftProtobuf accepts the encoded JSON",
                seen: String(decoding: text, as: UTF8.self))
        }
        for field in RawField.split(message[...]) ?? [] {
            trace.note("field \(min(field.number, 65))")
        }
        // The transcoder repairs strings that are not UTF-8, whereas SwiftProtobuf rejects them.
        if let meant = decoded(message, as: type) {
            try require(
                read == meant, "the encoded JSON is equivalent to the message", "\(read), \(meant)")
        }
        return Behaviour(isAccepted: true, trace)
    }

    private static func decoded<Generated: Message>(
        _ bytes: [UInt8], as type: Generated.Type
    ) -> Generated? {
        var options = BinaryDecodingOptions()
        options.messageDepthLimit = 1_000
        options.discardUnknownFields = true
        return try? Generated(serializedBytes: bytes, options: options)
    }
}
