// Response decoding, for the parts of the server that use the store as a client would.

extension KeyValue {
    /// Decodes a `mvccpb.KeyValue`. Byte fields are slices of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        self.init(key: [], value: [], numbers: KeyValueNumbers())
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: key = try reader.readBytes(tag)
            case 2: numbers.createRevision = try reader.readInt64(tag)
            case 3: numbers.modRevision = try reader.readInt64(tag)
            case 4: numbers.version = try reader.readInt64(tag)
            case 5: value = try reader.readBytes(tag)
            case 6: numbers.lease = try reader.readInt64(tag)
            default: try reader.skip(tag)
            }
        }
    }
}

/// The parts of a transaction's response that the server's internal clients need.
public struct DecodedTxnResponse: Equatable, Sendable {
    /// The encoded response header, for use in another response.
    public private(set) var header: ArraySlice<UInt8> = []
    /// The store's revision.
    public private(set) var revision: Int64 = 0
    /// Whether all comparisons were true.
    public private(set) var succeeded = false
    /// The key-values that each operation read, in operation order; empty for other operations than
    /// ranges.
    public private(set) var keyValues: [[KeyValue]] = []

    /// Decodes an `etcdserverpb.TxnResponse` that has no nested transactions.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1:
                header = try reader.readBytes(tag)
                revision = try Self.revision(in: header)
            case 2: succeeded = try reader.readBool(tag)
            case 3: keyValues.append(try Self.keyValues(in: try reader.readBytes(tag)))
            default: try reader.skip(tag)
            }
        }
    }

    private static func revision(in header: ArraySlice<UInt8>) throws(WireError) -> Int64 {
        var reader = WireReader(header)
        while let tag = try reader.nextTag() {
            if tag.fieldNumber == 3 { return try reader.readInt64(tag) }
            try reader.skip(tag)
        }
        return 0
    }

    /// Returns the key-values of a `ResponseOp` if it is a range response.
    private static func keyValues(
        in operation: ArraySlice<UInt8>
    ) throws(WireError) -> [KeyValue] {
        var reader = WireReader(operation)
        var found: [KeyValue] = []
        while let tag = try reader.nextTag() {
            guard tag.fieldNumber == 1 else {
                try reader.skip(tag)
                continue
            }
            var range = WireReader(try reader.readBytes(tag))
            while let tag = try range.nextTag() {
                if tag.fieldNumber == 2 {
                    found.append(try KeyValue(decoding: try range.readBytes(tag)))
                } else {
                    try range.skip(tag)
                }
            }
        }
        return found
    }
}

extension WatchResponse {
    /// Returns whether an encoded watch response has events or cancels the watch.
    public static func hasEventsOrCancellation(_ message: [UInt8]) -> Bool {
        var reader = WireReader(message[...])
        while let tag = try? reader.nextTag() {
            switch tag.fieldNumber {
            case 4, 11: return true
            default: if (try? reader.skip(tag)) == nil { return false }
            }
        }
        return false
    }
}
