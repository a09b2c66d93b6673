import EtcdWire
import KVCore
import MartletByteCoding
import MartletRaftCore

/// Encodes peer messages as frames, and decodes and validates them.
package enum PeerCodec {
    private enum Tag: UInt8 {
        case preVoteRequest = 1
        case preVoteResponse = 2
        case voteRequest = 3
        case voteResponse = 4
        case append = 5
        case appendResponse = 6
        case heartbeat = 7
        case heartbeatResponse = 8
        case timeoutNow = 9
        case readIndexRequest = 10
        case readIndexResponse = 11
        case forward = 32
        case leaseRequest = 34
        case leaseResponse = 35
        case memberRequest = 36
        case memberRejected = 37
        case forwardRejected = 38
        case snapshotRequest = 39
        case leaseRequestByUser = 40
        case placement = 41
        case leaderHold = 42
        case steppedDown = 43
        case majorityApplied = 44
        case applied = 45
    }

    // MARK: - Encoding

    /// The capacity needed for any Raft message without its entries.
    private static let smallMessageBytes = 64

    package static func encode(_ message: PeerMessage) -> [UInt8] {
        var frame: [UInt8] = []
        switch message {
        case .raft(let raft, let entryBytes): encode(raft, entryBytes, into: &frame)
        case .forward(let term, let envelopes):
            frame.reserveCapacity(16 + envelopes.reduce(0) { $0 + $1.count + 4 })
            frame.append(Tag.forward.rawValue)
            frame.append(littleEndian: term)
            frame.append(littleEndian: UInt32(envelopes.count))
            for envelope in envelopes { frame.append(lengthPrefixed: envelope) }
        case .forwardRejected(let rejection):
            frame.append(Tag.forwardRejected.rawValue)
            frame.append(littleEndian: rejection.term)
            frame.append(rejection.isDiskFull)
            frame.append(littleEndian: UInt32(rejection.sequences.count))
            for sequence in rejection.sequences { frame.append(littleEndian: sequence) }
        case .leaseRequest(let call):
            frame.append((call.principal == nil ? Tag.leaseRequest : .leaseRequestByUser).rawValue)
            frame.append(littleEndian: call.context)
            frame.append(call.purpose.rawValue)
            frame.append(littleEndian: call.lease)
            if let principal = call.principal {
                frame.append(littleEndian: principal.authRevision)
                frame.append(lengthPrefixed: principal.name)
            }
        case .leaseResponse(let response): encode(response, into: &frame)
        case .memberRequest(let call):
            frame.append(Tag.memberRequest.rawValue)
            frame.append(littleEndian: call.boot)
            frame.append(littleEndian: call.sequence)
            frame.append(call.kind.rawValue)
            frame.append(lengthPrefixed: call.body)
        case .snapshotRequest(let index):
            frame.append(Tag.snapshotRequest.rawValue)
            frame.append(littleEndian: index)
        case .placement(let placement, let canLead):
            frame += [Tag.placement.rawValue, placement.leaderPriority]
            frame.append(canLead)
            frame.append(lengthPrefixed: placement.zone.utf8)
        case .leaderHold(let term):
            frame.append(Tag.leaderHold.rawValue)
            frame.append(littleEndian: term)
        case .steppedDown(let term):
            frame.append(Tag.steppedDown.rawValue)
            frame.append(littleEndian: term)
        case .majorityApplied(let index):
            frame.append(Tag.majorityApplied.rawValue)
            frame.append(littleEndian: index)
        case .applied(let index):
            frame.append(Tag.applied.rawValue)
            frame.append(littleEndian: index)
        case .memberRejected(let sequence, let code, let message):
            frame.append(Tag.memberRejected.rawValue)
            frame.append(littleEndian: sequence)
            frame.append(code)
            frame.append(lengthPrefixed: message.utf8)
        }
        return frame
    }

    private static func encode(
        _ response: PeerMessage.LeaseResponse, into frame: inout [UInt8]
    ) {
        frame.append(Tag.leaseResponse.rawValue)
        frame.append(littleEndian: response.context)
        switch response.outcome {
        case .alive(let secondsLeft, let granted, let index):
            frame.append(0)
            frame.append(littleEndian: secondsLeft)
            frame.append(littleEndian: granted)
            frame.append(littleEndian: index)
        case .gone(let index):
            frame.append(1)
            frame.append(littleEndian: index)
        case .notLeader: frame.append(2)
        case .rejected(let error):
            frame.append(3)
            frame.append(UInt8(error.code.rawValue))
            frame.append(lengthPrefixed: error.message.utf8)
        }
    }

    private static func encode(
        _ message: Message, _ entryBytes: [[UInt8]], into frame: inout [UInt8]
    ) {
        func head(_ tag: Tag) {
            frame.reserveCapacity(smallMessageBytes)
            frame.append(tag.rawValue)
            frame.append(littleEndian: message.term)
        }
        switch message.body {
        case .preVoteRequest(let request):
            head(.preVoteRequest)
            encode(request, into: &frame)
        case .preVoteResponse(let granted):
            head(.preVoteResponse)
            frame.append(granted)
        case .voteRequest(let request):
            head(.voteRequest)
            encode(request, into: &frame)
        case .voteResponse(let granted):
            head(.voteResponse)
            frame.append(granted)
        case .append(let append):
            frame.reserveCapacity(smallMessageBytes + entryBytes.reduce(0) { $0 + $1.count + 12 })
            head(.append)
            encode(append, entryBytes, into: &frame)
        case .appendResponse(let response):
            head(.appendResponse)
            encode(response, into: &frame)
        case .heartbeat(let heartbeat):
            head(.heartbeat)
            frame.append(littleEndian: heartbeat.commitIndex)
            frame.append(littleEndian: heartbeat.round)
        case .heartbeatResponse(let response):
            head(.heartbeatResponse)
            frame.append(littleEndian: response.round)
            frame.append(response.wantsCommits)
        case .timeoutNow: head(.timeoutNow)
        case .readIndexRequest(let context):
            head(.readIndexRequest)
            frame.append(littleEndian: context)
        case .readIndexResponse(let context, let index):
            head(.readIndexResponse)
            frame.append(littleEndian: context)
            frame.append(index != nil)
            frame.append(littleEndian: index ?? 0)
        }
    }

    private static func encode(_ request: Message.VoteRequest, into frame: inout [UInt8]) {
        frame.append(littleEndian: request.lastIndex)
        frame.append(littleEndian: request.lastTerm)
        frame.append(request.isTransfer)
    }

    private static func encode(
        _ append: Message.Append, _ entryBytes: [[UInt8]], into frame: inout [UInt8]
    ) {
        precondition(append.entries.count == entryBytes.count, "each entry must have a payload")
        frame.append(littleEndian: append.previous.index)
        frame.append(littleEndian: append.previous.term)
        frame.append(littleEndian: append.previous.chain)
        frame.append(littleEndian: append.commitIndex)
        frame.append(littleEndian: append.round)
        frame.append(littleEndian: UInt32(append.entries.count))
        for (entry, bytes) in zip(append.entries, entryBytes) {
            frame.append(littleEndian: entry.term)
            frame.append(lengthPrefixed: bytes)
        }
    }

    private static func encode(
        _ response: Message.AppendResponse, into frame: inout [UInt8]
    ) {
        frame.append(littleEndian: response.round)
        frame.append(response.wantsCommits)
        switch response.outcome {
        case .matched(let index):
            frame.append(0)
            frame.append(littleEndian: index)
        case .rejected(let previous, let hintIndex, let hintTerm):
            frame.append(1)
            frame.append(littleEndian: previous)
            frame.append(littleEndian: hintIndex)
            frame.append(littleEndian: hintTerm)
        }
    }

    // MARK: - Decoding

    package static func decode(
        _ frame: [UInt8], from sender: MemberID, to receiver: MemberID
    ) throws(PeerFault) -> PeerMessage {
        do throws(MalformedBytes) {
            return try frame[...].parsed { reader throws(MalformedBytes) in
                try decode(&reader, from: sender, to: receiver)
            }
        } catch {
            throw PeerFault(reason: "cannot decode a peer message: \(error.reason)")
        }
    }

    private static func decode(
        _ reader: inout ByteReader, from sender: MemberID, to receiver: MemberID
    ) throws(MalformedBytes) -> PeerMessage {
        let number = try reader.integer(UInt8.self)
        guard let tag = Tag(rawValue: number) else {
            throw MalformedBytes("unknown message type \(number)")
        }
        switch tag {
        case .forward:
            let term = try reader.number()
            let envelopes = try reader.list(elementBytes: 4) { reader throws(MalformedBytes) in
                [UInt8](try reader.lengthPrefixed())
            }
            return .forward(term: term, envelopes: envelopes)
        case .snapshotRequest: return .snapshotRequest(from: try reader.number())
        case .placement:
            let priority: UInt8 = try reader.integer()
            let canLead: Bool = try reader.bool()
            return .placement(
                MemberPlacement(zone: try reader.string(), leaderPriority: priority),
                canLead: canLead)
        case .leaderHold: return .leaderHold(try reader.number())
        case .steppedDown: return .steppedDown(try reader.number())
        case .majorityApplied: return .majorityApplied(try reader.number())
        case .applied: return .applied(try reader.number())
        case .forwardRejected: return .forwardRejected(try decodeRejection(&reader))
        case .leaseRequest, .leaseRequestByUser:
            let context = try reader.integer(UInt64.self)
            guard
                let purpose = PeerMessage.LeaseRequest.Purpose(
                    rawValue: try reader.integer(UInt8.self))
            else { throw MalformedBytes("unknown kind of lease request") }
            var call = PeerMessage.LeaseRequest(
                context: context, purpose: purpose, lease: try reader.integer(Int64.self))
            if tag == .leaseRequestByUser {
                let authRevision = try reader.integer(UInt64.self)
                call.principal = Principal(
                    name: [UInt8](try reader.lengthPrefixed()), authRevision: authRevision)
            }
            return .leaseRequest(call)
        case .leaseResponse: return .leaseResponse(try decodeLeaseResponse(&reader))
        case .memberRequest:
            let boot = try reader.integer(UInt64.self)
            let sequence = try reader.integer(UInt64.self)
            guard let kind = MembershipChange.Kind(rawValue: try reader.integer()) else {
                throw MalformedBytes("unknown kind of membership change")
            }
            return .memberRequest(
                .init(
                    boot: boot, sequence: sequence, kind: kind,
                    body: [UInt8](try reader.lengthPrefixed())))
        case .memberRejected:
            return .memberRejected(
                sequence: try reader.integer(), code: try reader.integer(),
                message: try reader.string())
        case .preVoteRequest, .preVoteResponse, .voteRequest, .voteResponse, .append,
            .appendResponse, .heartbeat, .heartbeatResponse, .timeoutNow, .readIndexRequest,
            .readIndexResponse:
            let term = try reader.number()
            var entryBytes: [[UInt8]] = []
            let body = try decodeBody(tag, &reader, entryBytes: &entryBytes)
            return .raft(
                Message(from: sender, to: receiver, term: term, body: body),
                entryBytes: entryBytes)
        }
    }

    private static func decodeLeaseResponse(
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> PeerMessage.LeaseResponse {
        let context = try reader.integer(UInt64.self)
        switch try reader.integer(UInt8.self) {
        case 0:
            return .init(
                context: context,
                outcome: .alive(
                    secondsLeft: try reader.integer(Int64.self),
                    granted: try reader.integer(Int64.self), index: try reader.number()))
        case 1:
            return .init(context: context, outcome: .gone(index: try reader.number()))
        case 2: return .init(context: context, outcome: .notLeader)
        case 3:
            let code = GRPCStatusCode(rawValue: Int(try reader.integer(UInt8.self))) ?? .unknown
            return .init(
                context: context,
                outcome: .rejected(EtcdError(code: code, message: try reader.string())))
        case let other: throw MalformedBytes("unknown lease response \(other)")
        }
    }

    private static func decodeBody(
        _ tag: Tag, _ reader: inout ByteReader, entryBytes: inout [[UInt8]]
    ) throws(MalformedBytes) -> Message.Body {
        switch tag {
        case .preVoteRequest: return .preVoteRequest(try decodeVoteRequest(&reader))
        case .preVoteResponse: return .preVoteResponse(granted: try reader.bool())
        case .voteRequest: return .voteRequest(try decodeVoteRequest(&reader))
        case .voteResponse: return .voteResponse(granted: try reader.bool())
        case .append: return .append(try decodeAppend(&reader, entryBytes: &entryBytes))
        case .appendResponse: return .appendResponse(try decodeAppendResponse(&reader))
        case .heartbeat:
            return .heartbeat(
                .init(
                    commitIndex: try reader.number(),
                    round: try reader.integer(UInt64.self)))
        case .heartbeatResponse:
            return .heartbeatResponse(
                .init(round: try reader.integer(UInt64.self), wantsCommits: try reader.bool()))
        case .timeoutNow: return .timeoutNow
        case .readIndexRequest: return .readIndexRequest(context: try reader.integer(UInt64.self))
        case .readIndexResponse:
            let context = try reader.integer(UInt64.self)
            let isKnown = try reader.bool()
            let index = try reader.number()
            return .readIndexResponse(context: context, index: isKnown ? index : nil)
        case .forward, .forwardRejected, .leaseRequest,
            .leaseRequestByUser,
            .leaseResponse,
            .memberRequest, .memberRejected, .snapshotRequest, .placement, .leaderHold,
            .steppedDown, .majorityApplied, .applied:
            preconditionFailure("only Raft messages have a body")
        }
    }

    private static func decodeVoteRequest(
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> Message.VoteRequest {
        Message.VoteRequest(
            lastIndex: try reader.number(), lastTerm: try reader.number(),
            isTransfer: try reader.bool())
    }

    private static func decodeAppend(
        _ reader: inout ByteReader, entryBytes: inout [[UInt8]]
    ) throws(MalformedBytes) -> Message.Append {
        let previous = LogPosition(
            index: try reader.number(), term: try reader.number(),
            chain: try reader.integer(UInt64.self))
        let commitIndex = try reader.number()
        let round = try reader.integer(UInt64.self)
        let count = try reader.count(elementBytes: 12)
        var entries: [EntryMetadata] = []
        entries.reserveCapacity(count)
        entryBytes.reserveCapacity(count)
        var configurations: [ConfigurationEntry] = []
        var lastTerm = previous.term
        for position in 0..<count {
            let term = try reader.number()
            guard term >= lastTerm else { throw MalformedBytes("terms decrease in an append") }
            lastTerm = term
            let bytes = [UInt8](try reader.lengthPrefixed())
            entries.append(EntryMetadata(term: term, bytes: bytes))
            if let configuration = try configuration(in: bytes) {
                let index = previous.index + 1 + LogIndex(position)
                configurations.append(
                    ConfigurationEntry(index: index, configuration: configuration))
            }
            entryBytes.append(bytes)
        }
        return Message.Append(
            previous: previous, entries: entries, configurations: configurations,
            commitIndex: commitIndex, round: round)
    }

    private static func decodeRejection(_ reader: inout ByteReader) throws(MalformedBytes)
        -> PeerMessage.ForwardRejection
    {
        let term: Term = try reader.number()
        let isDiskFull: Bool = try reader.bool()
        let sequences = try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
            try reader.integer(UInt64.self)
        }
        return .init(sequences: sequences, term: term, isDiskFull: isDiskFull)
    }

    /// Returns the configuration in an entry, or nil if it is another kind of entry.
    static func configuration(in bytes: [UInt8]) throws(MalformedBytes) -> Configuration? {
        let envelope: Envelope
        do throws(EnvelopeError) {
            envelope = try Envelope(decoding: bytes)
        } catch {
            throw MalformedBytes("cannot decode an entry: \(error)")
        }
        guard envelope.kind == .configuration else { return nil }
        guard let record = MembershipRecord.decode(envelope.body) else {
            throw MalformedBytes("cannot decode a configuration entry")
        }
        return record.configuration
    }

    private static func decodeAppendResponse(
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> Message.AppendResponse {
        let round = try reader.integer(UInt64.self)
        let wantsCommits = try reader.bool()
        let outcome: Message.AppendResponse.Outcome
        switch try reader.integer(UInt8.self) {
        case 0: outcome = .matched(try reader.number())
        case 1:
            outcome = .rejected(
                previous: try reader.number(),
                hintIndex: try reader.number(), hintTerm: try reader.number())
        case let other: throw MalformedBytes("unknown append outcome \(other)")
        }
        return .init(outcome: outcome, round: round, wantsCommits: wantsCommits)
    }
}

extension MembershipRecord {
    /// The record as a Raft configuration. A staging member is a learner until it is promoted.
    var configuration: Configuration {
        Configuration(
            voters: members.filter { $0.role == .voter }.map(\.id),
            learners: members.filter { $0.role != .voter }.map(\.id))
    }
}

extension [UInt8] {
    fileprivate mutating func append(_ value: Bool) { append(value ? 1 : 0) }
}

extension ByteReader {
    /// Reads an index or a term. It rejects values above 2⁶², which never occur, so that
    /// incrementing one cannot overflow.
    fileprivate mutating func number() throws(MalformedBytes) -> UInt64 {
        let number = try integer(UInt64.self)
        guard number <= 1 << 62 else {
            throw MalformedBytes("\(number) is not a valid index or term")
        }
        return number
    }

    fileprivate mutating func bool() throws(MalformedBytes) -> Bool {
        switch try integer(UInt8.self) {
        case 0: return false
        case 1: return true
        case let other: throw MalformedBytes("\(other) is not a valid boolean")
        }
    }
}

extension PeerCodec {
    /// Whether a frame tells a follower of its lag, and so must not wait behind the entries for it.
    package static func isLagReport(_ frame: [UInt8]) -> Bool {
        frame.first == Tag.majorityApplied.rawValue
    }

    static func isAboutLease(_ frame: [UInt8]) -> Bool {
        frame.first == Tag.leaseRequest.rawValue || frame.first == Tag.leaseResponse.rawValue
            || frame.first == Tag.leaseRequestByUser.rawValue
    }
}
