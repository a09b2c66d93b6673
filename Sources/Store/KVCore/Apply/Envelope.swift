import MartletByteCoding

/// The operation that a log entry performs on the store. The raw values are part of the storage
/// format and must never be renumbered.
public enum EntryKind: UInt8, Sendable, CaseIterable {
    /// A no-op, the first entry of a new leader.
    case noop = 0
    /// A `PutRequest`.
    case put = 1
    /// A `DeleteRangeRequest`.
    case deleteRange = 2
    /// A `TxnRequest`.
    case txn = 3
    /// A `CompactionRequest`.
    case compact = 4
    /// A `LeaseGrantRequest` whose ID and TTL were fixed before it was proposed.
    case leaseGrant = 5
    /// A `LeaseRevokeRequest`.
    case leaseRevoke = 6
    /// A ``LeaseCheckpoint``.
    case leaseCheckpoint = 7
    /// A ``LeaseExpiry``.
    case leaseExpiry = 8
    /// An ``AlarmRequest``.
    case alarm = 9
    /// An ``AuthEntry``.
    case auth = 10
    /// A ``MemberAttributes``.
    case memberAttributes = 11
    /// A ``ClusterVersionRecord`` record, which sets the cluster version and the quota.
    case clusterVersion = 12
    /// A ``MembershipRecord``.
    case configuration = 13
    /// A ``MemberReport``.
    case memberReport = 14
    /// A `ProvisionalRequest`: a confirmed commit, which is reverted if its lease expires or is
    /// revoked before confirmation.
    case confirmedCommit = 15
    /// A `WillRequest`, which sets or removes the last will of a lease.
    case will = 16
    /// Change history expiry. The body is a little-endian revision, up to which changes are
    /// removed.
    case historyExpiry = 17
    /// A `PurgeRequest`: the retained changes of a key are removed. From cluster version 6.
    case purge = 18
}

/// The proposer of an entry, which that member uses to find the client waiting for the response.
public struct Origin: Equatable, Hashable, Sendable {
    /// The ID of the proposing member.
    public var member: UInt64
    /// The incarnation of its process.
    public var boot: UInt64
    /// The request's number within that incarnation.
    public var sequence: UInt64

    /// Creates an origin.
    public init(member: UInt64, boot: UInt64, sequence: UInt64) {
        self.member = member
        self.boot = boot
        self.sequence = sequence
    }
}

/// An error in decoding an entry envelope. In a committed entry it stops the member: the entry is
/// damaged or from a newer release, and skipping it would make replicas diverge.
public enum EnvelopeError: Error, Equatable, Sendable {
    /// The entry is shorter than its header, or than the user name and extras that it declares.
    case truncated
    /// The format version is unknown to this release.
    case unknownFormatVersion(UInt8)
    /// The entry kind is unknown to this release.
    case unknownKind(UInt8)
    /// The entry has flags that are unknown to this release.
    case unknownFlags(UInt16)
}

/// One log entry: a header with its kind, origin and user, followed by the request's original
/// protobuf bytes.
///
/// Layout, little-endian, in this order:
///
/// | offset | bytes | field |
/// |---|---|---|
/// | 0 | 1 | format version, 1 or 2 |
/// | 1 | 1 | kind, see ``EntryKind`` |
/// | 2 | 2 | flags, 0 |
/// | 4 | 8 | origin member |
/// | 12 | 8 | origin boot |
/// | 20 | 8 | origin sequence |
/// | 28 | 8 | auth revision at which the user authenticated |
/// | 36 | 2 | length of the user name, n |
/// | 38 | 8 | version 2: the leader's timestamp, in milliseconds since 1970 |
/// | 46 | 2 | version 2: length of the extras, m |
/// | 38 or 48 | n | user name, empty without authentication |
/// | … | m | extras: {tag u8, length u16, bytes} each; unknown ones are kept and ignored |
/// | … | rest | body |
public struct Envelope: Sendable {
    /// The envelope layouts. Version 2 may be written from cluster version 2.
    public enum FormatVersion: UInt8, Sendable {
        /// The layout of release `00d0c9c`.
        case plain = 1
        /// The layout that adds a timestamp and extras.
        case timed = 2

        /// The size of the fixed header that precedes the user name.
        public var headerBytes: Int {
            switch self {
            case .plain: 38
            case .timed: 48
            }
        }
    }

    private static let timeOffset = 38
    private static let extrasLengthOffset = 46

    /// The layout of the entry.
    public let formatVersion: FormatVersion
    /// The operation that the entry performs.
    public let kind: EntryKind
    /// Reserved for features that an older release must not ignore; currently 0.
    public let flags: UInt16
    /// The member and request that proposed the entry.
    public let origin: Origin
    /// The revision of `AuthState` at which the user authenticated.
    public let authRevision: UInt64
    /// The leader's timestamp, in milliseconds since 1970; 0 in version 1. It is informational:
    /// correctness does not depend on it.
    public let time: UInt64
    // Hold one reference to the entry instead of one per part, because every member decodes two
    // envelopes per put.
    private let bytes: ArraySlice<UInt8>
    private let extrasStart: Int
    private let bodyStart: Int

    /// The authenticated user, empty without authentication.
    public var user: ArraySlice<UInt8> {
        bytes[(bytes.startIndex + formatVersion.headerBytes)..<extrasStart]
    }

    /// Whether this is an internal entry, which a member proposed without a client request.
    public var isInternal: Bool { origin.sequence == 0 }

    /// The encoded `EntryExtras`.
    public var extras: ArraySlice<UInt8> { bytes[extrasStart..<bodyStart] }

    /// The encoded entry. Rare paths receive this and decode it again, because passing them the
    /// envelope would copy it for every entry.
    var entry: ArraySlice<UInt8> { bytes }

    /// Whether this is a manual change, which is marked by a reason, even an empty one.
    @inline(__always) var hasReason: Bool {
        extrasStart < bodyStart && bytes[extrasStart] == EntryExtras.reasonTag
    }

    /// The request's original protobuf bytes.
    public var body: ArraySlice<UInt8> { bytes[bodyStart...] }

    /// Decodes an entry. The envelope's parts share the storage of `bytes`.
    public init(decoding bytes: [UInt8]) throws(EnvelopeError) {
        try self.init(decoding: bytes[...])
    }

    /// Decodes an entry. The envelope's parts share the storage of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(EnvelopeError) {
        guard bytes.count >= FormatVersion.plain.headerBytes else { throw .truncated }
        let start = bytes.startIndex
        guard let version = FormatVersion(rawValue: bytes[start]) else {
            throw .unknownFormatVersion(bytes[start])
        }
        guard bytes.count >= version.headerBytes else { throw .truncated }
        guard let kind = EntryKind(rawValue: bytes[start + 1]) else {
            throw .unknownKind(bytes[start + 1])
        }
        formatVersion = version
        self.kind = kind
        let userBytes: Int
        let extrasBytes: Int
        (flags, origin, authRevision, userBytes, time, extrasBytes) = bytes.withUnsafeBytes { raw in
            // All offsets are within the header, whose length was checked.
            let origin = Origin(
                member: raw.integer(at: 4), boot: raw.integer(at: 12), sequence: raw.integer(at: 20)
            )
            let isTimed = version == .timed
            return (
                raw.integer(at: 2), origin, raw.integer(at: 28),
                Int(raw.integer(UInt16.self, at: 36)),
                isTimed ? raw.integer(at: Envelope.timeOffset) : 0,
                isTimed ? Int(raw.integer(UInt16.self, at: Envelope.extrasLengthOffset)) : 0
            )
        }
        guard flags == 0 else { throw .unknownFlags(flags) }
        extrasStart = start + version.headerBytes + userBytes
        bodyStart = extrasStart + extrasBytes
        guard bodyStart <= bytes.endIndex else { throw .truncated }
        self.bytes = bytes
    }

    /// Decodes an entry that has been decoded successfully before.
    init(redecoding entry: ArraySlice<UInt8>) {
        do throws(EnvelopeError) {
            try self.init(decoding: entry)
        } catch {
            preconditionFailure("cannot decode an entry that was decoded before: \(error)")
        }
    }

    /// Encodes an entry, in one allocation of exactly its size.
    ///
    /// The user name and the extras must each be shorter than 65,536 bytes.
    ///
    /// - Parameters:
    ///   - time: The leader's timestamp. With nil, the entry has version 1, which has no extras.
    public static func encode(
        kind: EntryKind, origin: Origin, authRevision: UInt64 = 0, time: UInt64? = nil,
        user: ArraySlice<UInt8> = [], extras: ArraySlice<UInt8> = [], body: ArraySlice<UInt8>
    ) -> [UInt8] {
        precondition(user.count <= Int(UInt16.max), "the user name is too long for an envelope")
        precondition(
            extras.count <= (time == nil ? 0 : Int(UInt16.max)),
            "the extras do not fit the envelope"
        )
        let version: FormatVersion = time == nil ? .plain : .timed
        let byteCount = version.headerBytes + user.count + extras.count + body.count
        var entry: [UInt8] = []
        ByteWriter.append(byteCount: byteCount, to: &entry) { buffer in
            buffer.write(version.rawValue)
            buffer.write(kind.rawValue)
            buffer.write(UInt16(0))
            buffer.write(origin.member)
            buffer.write(origin.boot)
            buffer.write(origin.sequence)
            buffer.write(authRevision)
            buffer.write(UInt16(user.count))
            if let time {
                buffer.write(time)
                buffer.write(UInt16(extras.count))
            }
            user.withUnsafeBytes { buffer.write($0) }
            extras.withUnsafeBytes { buffer.write($0) }
            body.withUnsafeBytes { buffer.write($0) }
        }
        return entry
    }

    /// Encodes an entry whose body is an array.
    public static func encode(
        kind: EntryKind, origin: Origin, authRevision: UInt64 = 0, time: UInt64? = nil,
        user: ArraySlice<UInt8> = [], extras: ArraySlice<UInt8> = [], body: [UInt8]
    ) -> [UInt8] {
        encode(
            kind: kind, origin: origin, authRevision: authRevision, time: time, user: user,
            extras: extras, body: body[...])
    }

    /// Returns the timestamp of an encoded entry, or 0 if it has none.
    public static func time(of entry: [UInt8]) -> UInt64 {
        guard entry.first == FormatVersion.timed.rawValue,
            entry.count >= FormatVersion.timed.headerBytes
        else { return 0 }
        return entry.integer(at: timeOffset)
    }

    /// Sets the timestamp of an entry that another member encoded. Does nothing for version 1.
    public static func stamp(_ entry: inout [UInt8], time: UInt64) {
        guard entry.first == FormatVersion.timed.rawValue,
            entry.count >= FormatVersion.timed.headerBytes
        else { return }
        entry.withUnsafeMutableBytes { $0.store(littleEndian: time, at: timeOffset) }
    }
}
