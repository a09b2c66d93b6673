// Responses are written directly into the outgoing buffer, in ascending field order. Each message
// has a namespace. If a response contains the results of a scan, the caller appends the parts
// itself while it scans.

/// `etcdserverpb.PutResponse`.
public enum PutResponse {
    /// Appends the message without a previous key-value. With one, append the header's field, then
    /// `appendPrevious`.
    @inlinable
    public static func append(_ header: ResponseHeader, to out: inout [UInt8]) {
        header.appendField(to: &out)
    }

    /// Appends `prev_kv`.
    @inlinable
    public static func appendPrevious(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, _ numbers: KeyValueNumbers,
        to out: inout [UInt8]
    ) {
        WireWriter.appendKeyValue(2, key: key, value: value, numbers, to: &out)
    }
}

/// `etcdserverpb.RangeResponse`: the header's field, each key-value, then the tail.
public enum RangeResponse {
    /// Returns the number of bytes that `appendKeyValue` appends.
    @inlinable
    public static func keyValueFieldSize(
        keyCount: Int, valueCount: Int, _ numbers: KeyValueNumbers
    ) -> Int {
        WireWriter.presentBytesSize(
            2,
            count: WireWriter.keyValueSize(
                keyCount: keyCount, valueCount: valueCount, numbers))
    }

    /// Appends one element of `kvs`.
    @inlinable
    public static func appendKeyValue(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, _ numbers: KeyValueNumbers,
        to out: inout [UInt8]
    ) {
        WireWriter.appendKeyValue(2, key: key, value: value, numbers, to: &out)
    }

    /// Encodes a complete response without key-values.
    public static func encodeEmpty(_ header: ResponseHeader) -> [UInt8] {
        var out: [UInt8] = []
        header.appendField(to: &out)
        return out
    }

    /// Encodes a complete response with one key-value and a count of one, the most common case.
    public static func encode(
        _ header: ResponseHeader, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer,
        _ numbers: KeyValueNumbers
    ) -> [UInt8] {
        let size = WireWriter.keyValueSize(
            keyCount: key.count, valueCount: value.count, numbers)
        let total =
            header.fieldSize + WireWriter.presentBytesSize(2, count: size)
            + tailSize(more: false, count: 1)
        var out: [UInt8] = []
        FieldBuffer.append(byteCount: total, to: &out) { buffer in
            header.writeField(to: &buffer)
            buffer.writeKeyValue(2, size: size, key: key, value: value, numbers)
            buffer.write(4, Int64(1))
        }
        return out
    }

    /// Returns the number of bytes that `appendTail` appends.
    @inlinable
    public static func tailSize(more: Bool, count: Int64) -> Int {
        WireWriter.boolSize(3, more) + WireWriter.int64Size(4, count)
    }

    /// Appends the fields after the key-values: `more` (the limit truncated the result) and `count`
    /// (all matching keys, regardless of the limit).
    @inlinable
    public static func appendTail(more: Bool, count: Int64, to out: inout [UInt8]) {
        WireWriter.appendBool(3, more, to: &out)
        WireWriter.appendInt64(4, count, to: &out)
    }
}

/// `etcdserverpb.RangeStreamResponse`: one chunk of a streamed range.
public enum RangeStreamResponse {
    /// Starts the chunk; append the parts of a `RangeResponse`, then `WireWriter.endMessage`.
    @inlinable
    public static func begin(to out: inout [UInt8]) -> WireWriter.OpenMessage {
        WireWriter.beginMessage(1, to: &out)
    }
}

/// `etcdserverpb.DeleteRangeResponse`: the header's field, `deleted`, then each previous key-value.
public enum DeleteRangeResponse {
    /// Appends the header and the number of deleted keys.
    @inlinable
    public static func append(
        _ header: ResponseHeader, deleted: Int64, to out: inout [UInt8]
    ) {
        header.appendField(to: &out)
        WireWriter.appendInt64(2, deleted, to: &out)
    }

    /// Appends one element of `prev_kvs`.
    @inlinable
    public static func appendPrevious(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, _ numbers: KeyValueNumbers,
        to out: inout [UInt8]
    ) {
        WireWriter.appendKeyValue(3, key: key, value: value, numbers, to: &out)
    }
}

/// `etcdserverpb.TxnResponse`: header and outcome, then each operation's response between
/// `beginOperation` and `endOperation`.
public enum TxnResponse {
    /// The kinds of `etcdserverpb.ResponseOp`, by field number.
    public enum OperationKind: UInt32, Sendable {
        /// A `RangeResponse`.
        case range = 1
        /// A `PutResponse`.
        case put = 2
        /// A `DeleteRangeResponse`.
        case deleteRange = 3
        /// A `TxnResponse`.
        case txn = 4
    }

    /// The position of an operation's response between `beginOperation` and `endOperation`.
    public struct OpenOperation: Sendable {
        @usableFromInline let element: WireWriter.OpenMessage
        @usableFromInline let body: WireWriter.OpenMessage

        @inlinable
        init(element: WireWriter.OpenMessage, body: WireWriter.OpenMessage) {
            self.element = element
            self.body = body
        }
    }

    /// Appends the header and `succeeded`, which is true if all comparisons were true.
    @inlinable
    public static func append(
        _ header: ResponseHeader, succeeded: Bool, to out: inout [UInt8]
    ) {
        header.appendField(to: &out)
        WireWriter.appendBool(2, succeeded, to: &out)
    }

    /// Starts one element of `responses`; append the parts of the response that `kind` names.
    @inlinable
    public static func beginOperation(
        _ kind: OperationKind, to out: inout [UInt8]
    ) -> OpenOperation {
        let element = WireWriter.beginMessage(3, to: &out)
        return OpenOperation(
            element: element, body: WireWriter.beginMessage(kind.rawValue, to: &out))
    }

    /// Returns the tags and lengths that precede an operation's response of known size.
    public static func operationHead(_ kind: OperationKind, size: Int) -> [UInt8] {
        var head: [UInt8] = []
        WireWriter.appendMessageHead(
            3, size: WireWriter.presentBytesSize(kind.rawValue, count: size), to: &head)
        WireWriter.appendMessageHead(kind.rawValue, size: size, to: &head)
        return head
    }

    /// Ends the innermost open operation.
    @inlinable
    public static func endOperation(_ operation: OpenOperation, to out: inout [UInt8]) {
        WireWriter.endMessage(operation.body, to: &out)
        WireWriter.endMessage(operation.element, to: &out)
    }
}

/// `etcdserverpb.CompactionResponse`.
public enum CompactionResponse {
    /// Appends the encoded message.
    @inlinable
    public static func append(_ header: ResponseHeader, to out: inout [UInt8]) {
        header.appendField(to: &out)
    }
}
