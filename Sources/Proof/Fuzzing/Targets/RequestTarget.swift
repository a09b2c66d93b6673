import EtcdMessages
import EtcdWire
import SwiftProtobuf

/// A request type with a hand-written codec.
public protocol HotRequest: Equatable, Sendable {
    /// Decodes a complete message.
    init(decoding bytes: ArraySlice<UInt8>) throws(WireError)
    /// The number of bytes that `encode` appends.
    var encodedSize: Int { get }
    /// Appends the message.
    func encode(into out: inout [UInt8])
}

extension RangeRequest: HotRequest {}
extension PutRequest: HotRequest {}
extension DeleteRangeRequest: HotRequest {}
extension TxnRequest: HotRequest {}
extension CompactionRequest: HotRequest {}
extension LeaseGrantRequest: HotRequest {}
extension LeaseRevokeRequest: HotRequest {}
extension LeaseKeepAliveRequest: HotRequest {}
extension LeaseTimeToLiveRequest: HotRequest {}
extension WatchRequest: HotRequest {}

extension HotRequest {
    var encoded: [UInt8] {
        var out: [UInt8] = []
        encode(into: &out)
        return out
    }
}

/// Compares the hand-written decoders with the generated ones. The first byte of an input selects
/// the type, and the rest is the message.
public struct RequestTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "requests"
    /// A description of the input and the checked properties.
    public let summary = """
        hand-written request decoders: they accept, decode and encode like SwiftProtobuf
        """
    private let pairs: [Pair] = [
        Pair(RangeRequest.self, Etcdserverpb_RangeRequest.self),
        Pair(PutRequest.self, Etcdserverpb_PutRequest.self),
        Pair(DeleteRangeRequest.self, Etcdserverpb_DeleteRangeRequest.self),
        Pair(TxnRequest.self, Etcdserverpb_TxnRequest.self, oneofs: .txn),
        Pair(CompactionRequest.self, Etcdserverpb_CompactionRequest.self),
        Pair(LeaseGrantRequest.self, Etcdserverpb_LeaseGrantRequest.self),
        Pair(LeaseRevokeRequest.self, Etcdserverpb_LeaseRevokeRequest.self),
        Pair(LeaseKeepAliveRequest.self, Etcdserverpb_LeaseKeepAliveRequest.self),
        Pair(LeaseTimeToLiveRequest.self, Etcdserverpb_LeaseTimeToLiveRequest.self),
        Pair(
            WatchRequest.self, Etcdserverpb_WatchRequest.self,
            oneofs: .watch, canonical: Self.sortFilters),
    ]

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] { RequestSeeds.all }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        var selector = input.first ?? 0
        if mutator.once(in: 12) { selector = UInt8(mutator.below(pairs.count)) }
        return [selector] + ProtobufTree.mutate(Array(input.dropFirst()), &mutator)
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        guard let selector = input.first else { return Behaviour(isAccepted: false) }
        return try pairs[Int(selector) % pairs.count].check(Array(input.dropFirst()))
    }

    /// Normalizes the filters, because the hand-written decoder treats them as a set and ignores
    /// unknown values.
    private static func sortFilters(_ message: inout Etcdserverpb_WatchRequest) {
        guard case .createRequest(var create)? = message.requestUnion else { return }
        create.filters = [.noput, .nodelete].filter(create.filters.contains)
        message.createRequest = create
    }
}

/// Identifies the messages that contain a oneof of messages, in which the last field wins.
enum OneofContext: Sendable {
    case none
    /// The message is a `WatchRequest`.
    case watch
    /// The message is a `TxnRequest`.
    case txn
    /// The message is a `RequestOp`.
    case operation

    /// The field numbers of the oneof.
    var members: ClosedRange<UInt64>? {
        switch self {
        case .none, .txn: nil
        case .watch: 1...3
        case .operation: 1...4
        }
    }

    /// Returns the kind of message nested in a field.
    func inside(_ number: UInt64) -> OneofContext {
        switch (self, number) {
        case (.txn, 2), (.txn, 3): .operation
        case (.operation, 4): .txn
        case (_, _): .none
        }
    }
}

/// A hand-written request type, paired with its generated type.
struct Pair: Sendable {
    let check: @Sendable ([UInt8]) throws(PropertyViolation) -> Behaviour

    init<Hot: HotRequest, Generated: Message & Equatable>(
        _ hot: Hot.Type, _ generated: Generated.Type, oneofs: OneofContext = .none,
        canonical: @escaping @Sendable (inout Generated) -> Void = { _ in }
    ) {
        check = { bytes throws(PropertyViolation) in
            try Pair.agree(
                bytes, oneofs: oneofs, canonical: canonical,
                decode: { bytes throws(WireError) -> Hot in try Hot(decoding: bytes) })
        }
    }

    /// Checks that both decoders agree on an input.
    static func agree<Hot: HotRequest, Generated: Message & Equatable>(
        _ bytes: [UInt8], oneofs: OneofContext, canonical: (inout Generated) -> Void,
        decode: (ArraySlice<UInt8>) throws(WireError) -> Hot
    ) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        trace.note(Generated.protoMessageName)
        let whole = try? decoded(bytes, as: Generated.self)
        let hot: Hot
        do throws(WireError) {
            hot = try decode(bytes[...])
        } catch {
            trace.note(String("\(error)".prefix { $0 != "(" }))
            switch error {
            case .wrongWireType, .group, .nestedTooDeeply, .tooManyElements, .overlongVarint:
                // These differences are intended. SwiftProtobuf skips the first two as unknown
                // fields, has other limits for the next two, and drops a varint's bits beyond 64.
                break
            case .truncated, .invalidTag, .outOfOrder:
                try require(whole == nil, "both decoders reject the same input", "\(error)")
            }
            return Behaviour(isAccepted: false, trace)
        }
        // This difference is intended: SwiftProtobuf rejects tags longer than five bytes, but Go's
        // decoder and ours accept them.
        if whole == nil, RawField.hasLongTag(bytes[...]) {
            return Behaviour(isAccepted: true, trace)
        }
        try require(whole != nil, "both decoders accept the same input")
        for field in ProtobufTree.parse(bytes[...]) ?? [] {
            trace.note("field \(min(field.number, 65))")
        }

        let written = hot.encoded
        try require(hot.encodedSize == written.count, "encodedSize equals the encoded length")
        let again = try? decode(written[...])
        try require(again == hot, "an encoded value decodes to the same value")
        // SwiftProtobuf merges a singular message field that occurs twice. Our decoder keeps the
        // last one, as etcd's does.
        let standing = withoutOverriddenFields(bytes, oneofs)
        guard var expected = try? decoded(standing, as: Generated.self) else {
            throw PropertyViolation("an accepted message without its overridden fields is accepted")
        }
        canonical(&expected)
        let meaning = try? decoded(written, as: Generated.self)
        try require(
            meaning == expected, "both decoders produce the same message",
            "\(expected) and \(meaning.map { "\($0)" } ?? "nothing")")
        return Behaviour(isAccepted: true, trace)
    }

    private static func decoded<Generated: Message>(
        _ bytes: [UInt8], as type: Generated.Type
    ) throws -> Generated {
        var options = BinaryDecodingOptions()
        options.messageDepthLimit = 1_000
        options.discardUnknownFields = true
        return try Generated(serializedBytes: bytes, options: options)
    }

    /// Returns the message without the oneof fields that a later field overrides.
    static func withoutOverriddenFields(_ bytes: [UInt8], _ place: OneofContext) -> [UInt8] {
        guard place != .none, let fields = RawField.split(bytes[...]) else { return bytes }
        func isMember(_ field: RawField) -> Bool {
            field.wireType == 2 && place.members?.contains(field.number) == true
        }
        let last = fields.lastIndex(where: isMember)
        var out: [UInt8] = []
        for (index, field) in fields.enumerated() where !isMember(field) || index == last {
            let inside = field.wireType == 2 ? place.inside(field.number) : .none
            guard inside != .none else {
                out += field.raw
                continue
            }
            let content = withoutOverriddenFields(Array(field.content), inside)
            out += ProtobufTree.varint(field.number << 3 | 2)
            out += ProtobufTree.varint(UInt64(content.count)) + content
        }
        return out
    }
}
