/// `martletpb.HistoryRequest`: queries the change history, ordered by key and then newest first.
public struct HistoryRequest: Equatable, Sendable {
    /// The key, or the first key of the range.
    public var key: ArraySlice<UInt8> = []
    /// The end of the range, as in a `RangeRequest`.
    public var rangeEnd: ArraySlice<UInt8> = []
    /// The maximum number of changes; 0 for as many as a response holds.
    public var limit: Int64 = 0
    /// Limits the first key to changes before this revision; 0 for no limit. A client sets it to
    /// continue after the previous page of results.
    public var beforeRevision: Int64 = 0
    /// Whether values are omitted.
    public var keysOnly = false
    /// A time to resolve to a revision, in milliseconds since 1970; 0 for none.
    public var time: UInt64 = 0

    /// Creates an empty request.
    public init() {}

    /// Decodes a message. Byte fields are slices of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: key = try reader.readBytes(tag)
            case 2: rangeEnd = try reader.readBytes(tag)
            case 3: limit = try reader.readInt64(tag)
            case 4: beforeRevision = try reader.readInt64(tag)
            case 5: keysOnly = try reader.readBool(tag)
            case 6: time = UInt64(clamping: try reader.readInt64(tag))
            default: try reader.skip(tag)
            }
        }
    }
}

/// A `martletpb.ProvisionalRequest` (confirmed commit) or `martletpb.WillRequest` (last will): a
/// transaction that is tied to a lease.
public struct LeaseTransaction: Equatable, Sendable {
    /// The ID of the lease.
    public var lease: Int64 = 0
    /// The transaction; nil if the message has none.
    public var transaction: TxnRequest?
    /// The encoded transaction, as the client sent it.
    public var transactionBytes: ArraySlice<UInt8> = []

    /// Decodes a message. Byte fields are slices of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: lease = try reader.readInt64(tag)
            case 2:
                transactionBytes = try reader.readBytes(tag)
                transaction = try TxnRequest(decoding: transactionBytes)
            default: try reader.skip(tag)
            }
        }
    }
}

/// `martletpb.ChangesRequest`: queries the change history, newest revision first, then by key.
public struct ChangesRequest: Equatable, Sendable {
    /// `martletpb.KeySpan`: a key or a range, as in a `RangeRequest`.
    public struct Span: Equatable, Sendable {
        /// The key, or the first key of the range.
        public var key: ArraySlice<UInt8> = []
        /// The end of the range.
        public var rangeEnd: ArraySlice<UInt8> = []

        /// A span with these bounds.
        public init(key: ArraySlice<UInt8>, rangeEnd: ArraySlice<UInt8>) {
            self.key = key
            self.rangeEnd = rangeEnd
        }

        init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
            var reader = WireReader(bytes)
            while let tag = try reader.nextTag() {
                switch tag.fieldNumber {
                case 1: key = try reader.readBytes(tag)
                case 2: rangeEnd = try reader.readBytes(tag)
                default: try reader.skip(tag)
                }
            }
        }
    }

    /// The keys to list; all keys if empty.
    public var ranges: [Span] = []
    /// The maximum number of changes; 0 for as many as a response holds.
    public var limit: Int64 = 0
    /// The newest revision to list; 0 for the current one.
    public var revision: Int64 = 0
    /// The first key to list in `revision`.
    public var fromKey: ArraySlice<UInt8> = []
    /// Whether values are omitted.
    public var keysOnly = false

    /// A request for the first page of all changes.
    public init() {}

    /// Decodes a message. Byte fields are slices of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: ranges.append(try Span(decoding: try reader.readBytes(tag)))
            case 2: limit = try reader.readInt64(tag)
            case 3: revision = try reader.readInt64(tag)
            case 4: fromKey = try reader.readBytes(tag)
            case 5: keysOnly = try reader.readBool(tag)
            default: try reader.skip(tag)
            }
        }
    }
}

/// `martletpb.PurgeRequest`: removes the retained changes of a key.
public struct PurgeRequest: Equatable, Sendable {
    /// The key whose change history is purged.
    public var key: ArraySlice<UInt8> = []

    /// Decodes a message. The key is a slice of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            if tag.fieldNumber == 1 {
                key = try reader.readBytes(tag)
            } else {
                try reader.skip(tag)
            }
        }
    }
}

/// `martletpb.WillsRequest`.
public struct WillsRequest: Equatable, Sendable {
    /// The only lease to report, with the effects of its expiry; 0 for a summary of all leases.
    public var lease: Int64 = 0

    /// A request for the summary.
    public init() {}

    /// Decodes a message, skipping unknown fields.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            if tag.fieldNumber == 1 {
                lease = try reader.readInt64(tag)
            } else {
                try reader.skip(tag)
            }
        }
    }
}
