/// `martletpb.CheckValuesRequest`: values to validate without writing them.
public struct ValueCheckRequest: Equatable, Sendable {
    /// A value with its key.
    public struct Pair: Equatable, Sendable {
        /// The key, which selects the validation rule.
        public var key: ArraySlice<UInt8> = []
        /// The value to validate.
        public var value: ArraySlice<UInt8> = []
    }

    /// The keys and values to validate.
    public var pairs: [Pair] = []

    /// Decodes a message. Byte fields are slices of `bytes`.
    public init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            if tag.fieldNumber == 1 {
                pairs.append(try Pair(decoding: try reader.readBytes(tag)))
            } else {
                try reader.skip(tag)
            }
        }
    }
}

extension ValueCheckRequest.Pair {
    /// Decodes the key and value of a `mvccpb.KeyValue`, and ignores its other fields.
    fileprivate init(decoding bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            switch tag.fieldNumber {
            case 1: key = try reader.readBytes(tag)
            case 5: value = try reader.readBytes(tag)
            default: try reader.skip(tag)
            }
        }
    }
}

/// `martletpb.CheckValuesResponse`: the values that failed validation.
public struct ValueCheckResponse {
    private var message: [UInt8]
    /// The number of values validated so far, in request order.
    private var checkedCount = 0

    /// Starts a response with its encoded header.
    public init(header: [UInt8]) { message = header }

    /// Records the result for the next value: the reason for its rejection, or nil if it is valid.
    public mutating func add(_ pair: ValueCheckRequest.Pair, rejectionReason reason: String?) {
        checkedCount += 1
        guard let reason else { return }
        let open = WireWriter.beginMessage(2, to: &message)
        WireWriter.appendBytes(1, pair.key, to: &message)
        WireWriter.appendString(2, reason, to: &message)
        WireWriter.endMessage(open, to: &message)
    }

    /// Returns the complete encoded message.
    public func encode() -> [UInt8] {
        var whole = message
        WireWriter.appendInt64(3, Int64(checkedCount), to: &whole)
        return whole
    }
}
