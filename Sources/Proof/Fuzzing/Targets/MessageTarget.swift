import EtcdMessages
import SwiftProtobuf

/// Fuzzes the generated protobuf decoders. The first byte of an input selects the type, and the
/// rest is the message.
public struct MessageTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "messages"
    /// A description of the input and the checked properties.
    public let summary = """
        generated decoders of infrequent requests and of all responses that a client reads: \
        accepted input survives a round trip
        """
    private let types: [any (Message & Equatable).Type] = [
        Etcdserverpb_AlarmRequest.self, Etcdserverpb_AuthUserAddRequest.self,
        Etcdserverpb_AuthRoleGrantPermissionRequest.self, Etcdserverpb_AuthenticateRequest.self,
        Etcdserverpb_DowngradeRequest.self, Etcdserverpb_HashKVRequest.self,
        Etcdserverpb_MemberAddRequest.self, Etcdserverpb_MemberUpdateRequest.self,
        Etcdserverpb_MemberListResponse.self, Etcdserverpb_RangeResponse.self,
        Etcdserverpb_PutResponse.self, Etcdserverpb_DeleteRangeResponse.self,
        Etcdserverpb_TxnResponse.self, Etcdserverpb_WatchResponse.self,
        Etcdserverpb_LeaseTimeToLiveResponse.self, Etcdserverpb_LeaseLeasesResponse.self,
        Etcdserverpb_StatusResponse.self, Etcdserverpb_SnapshotResponse.self,
        Etcdserverpb_HashKVResponse.self, Etcdserverpb_AlarmResponse.self,
        V3lockpb_LockRequest.self, V3electionpb_CampaignRequest.self,
        V3electionpb_ProclaimRequest.self, V3electionpb_LeaderResponse.self,
    ]

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        let header = Etcdserverpb_ResponseHeader.with {
            $0.clusterID = 9
            $0.memberID = 8
            $0.revision = 7
            $0.raftTerm = 6
        }
        let keyValue = Mvccpb_KeyValue.with {
            $0.key = .init("k".utf8)
            $0.value = .init("v".utf8)
            $0.createRevision = 2
            $0.modRevision = 3
            $0.version = 2
            $0.lease = 7
        }
        let range = Etcdserverpb_RangeResponse.with {
            $0.header = header
            $0.kvs = [keyValue, keyValue]
            $0.more = true
            $0.count = 5
        }
        let messages: [any Message] = [
            range,
            Etcdserverpb_TxnResponse.with {
                $0.header = header
                $0.succeeded = true
                $0.responses = [.with { $0.responseRange = range }]
            },
            Etcdserverpb_WatchResponse.with {
                $0.header = header
                $0.watchID = 3
                $0.created = true
                $0.events = [
                    .with {
                        $0.type = .delete
                        $0.kv = keyValue
                        $0.prevKv = keyValue
                    }
                ]
            },
            Etcdserverpb_MemberAddRequest.with { $0.peerUrls = ["http://a:1", "http://b:2"] },
            Etcdserverpb_MemberListResponse.with {
                $0.members = [
                    .with {
                        $0.id = 1
                        $0.name = "n"
                        $0.clientUrls = ["http://c"]
                    }
                ]
            },
            Etcdserverpb_AuthUserAddRequest.with {
                $0.name = "u"
                $0.password = "p"
                $0.options = .with { $0.noPassword = true }
            },
        ]
        return types.indices.map { [UInt8($0)] }
            + messages.compactMap { message in
                types.firstIndex { $0 == type(of: message) }
                    .map { [UInt8($0)] + RequestSeeds.encoded(message) }
            }
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        var selector = input.first ?? 0
        if mutator.once(in: 12) { selector = UInt8(mutator.below(types.count)) }
        return [selector] + ProtobufTree.mutate(Array(input.dropFirst()), &mutator)
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        guard let selector = input.first else { return Behaviour(isAccepted: false) }
        let type = types[Int(selector) % types.count]
        return try Self.roundTrip(Array(input.dropFirst()), as: type)
    }

    private static func roundTrip<Value: Message & Equatable>(
        _ bytes: [UInt8], as type: Value.Type
    ) throws(PropertyViolation) -> Behaviour {
        try roundTrip(bytes, name: type.protoMessageName) { try type.init(serializedBytes: $0) }
    }

    /// Checks that a decoded message is unchanged after encoding and decoding it again.
    static func roundTrip<Value: Message & Equatable>(
        _ bytes: [UInt8], name: String, decode: ([UInt8]) throws -> Value
    ) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        trace.note(name)
        let value: Value
        do {
            value = try decode(bytes)
        } catch {
            trace.note("\(error)")
            return Behaviour(isAccepted: false, trace)
        }
        for field in RawField.split(bytes[...]) ?? [] {
            trace.note("field \(min(field.number, 65))")
        }
        let again = try? decode(RequestSeeds.encoded(value))
        try require(again == value, "a message survives a round trip", name)
        return Behaviour(isAccepted: true, trace)
    }
}
