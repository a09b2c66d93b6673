import EtcdWire

/// The rules of `KV.RangeStream`, whose messages merge into the response of `Range`. Each has the
/// next key-values, and only the last has the header, `more` and `count`.
public enum RangeStream {
    /// As in etcd, the first message is small, so that a client can start at once.
    static let firstMessagePairs: Int = 10

    /// Rejects what etcd does not stream, with its errors.
    public static func check(_ request: RangeRequest) throws(EtcdError) {
        try RequestValidation.check(request)
        let isKeyOrder: Bool = request.sortTarget == .key && request.sortOrder == .ascend
        guard request.sortOrder == .none || isKeyOrder else {
            throw EtcdError(
                code: .unimplemented, message: "RangeStream does not support custom sort orders")
        }
        let filters: [Int64] = [
            request.minModRevision, request.maxModRevision, request.minCreateRevision,
            request.maxCreateRevision,
        ]
        guard filters.allSatisfy({ $0 == 0 }) else {
            throw EtcdError(
                code: .unimplemented, message: "RangeStream does not support revision filters")
        }
    }

    /// The messages for a small range, from its encoded `RangeResponse`.
    public static func messages(of response: [UInt8]) -> [[UInt8]] {
        var reader = WireReader(response[...])
        var firstPairs: Range<Int> = 0..<0
        var count: Int = 0
        var end: Int = 0
        // The header and the key-values come first, and both are length-delimited.
        while count <= firstMessagePairs, let tag = try? reader.nextTag(), tag.fieldNumber <= 2,
            let field = try? reader.readRange(tag)
        {
            if tag.fieldNumber == 2 {
                if count == 0 { firstPairs = end..<end }
                count += 1
                if count <= firstMessagePairs {
                    firstPairs = firstPairs.lowerBound..<field.upperBound
                }
            }
            end = field.upperBound
        }
        guard count > firstMessagePairs else { return [message(response[...])] }
        return [
            message(response[firstPairs]),
            message(response[..<firstPairs.lowerBound] + response[firstPairs.upperBound...]),
        ]
    }

    private static func message(_ fields: ArraySlice<UInt8>) -> [UInt8] {
        var message: [UInt8] = []
        let open: WireWriter.OpenMessage = RangeStreamResponse.begin(to: &message)
        message += fields
        WireWriter.endMessage(open, to: &message)
        return message
    }
}
