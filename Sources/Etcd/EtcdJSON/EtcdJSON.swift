// EtcdJSON: transcodes etcd's messages between protobuf and JSON, for the gateway.
//
// Guarantees
// - One field table, generated from the `.proto` files, describes every message. There are no
//   message types: each direction is a single pass over the input.
// - The JSON output matches etcd's gateway: field names from the `.proto` files, 64-bit integers as
//   strings, enums by name, bytes in base64, and no zero or empty fields.
// - The reader accepts the input of every version of etcd's gateway, ignores unknown properties
//   as it does, and reports the position of an error.
//
// Caveats
// - Writing JSON requires fields in field number order, as encoders write them. This allows
//   streaming a range that is too large to hold in memory.
// - Fields that are not in the table are omitted.
import EtcdWire
import MartletJSONCoding

/// Nesting limits for transcoded messages.
package enum EtcdJSON {
    /// The maximum nesting of messages. Only transactions are recursive, and each takes two levels:
    /// itself and the operation that contains it. A few more levels surround the innermost one.
    static let maxMessageDepth = 2 * TxnRequest.maximumNestingDepth + 4
    /// The maximum nesting of objects and arrays. The list of operations adds a third level for
    /// each transaction.
    static let maxJSONDepth = 3 * TxnRequest.maximumNestingDepth + 4
}

extension MessageName {
    /// Appends the message as JSON.
    ///
    /// - Throws: If the bytes are not a valid encoding of the message. The caller must then discard
    ///   the appended output.
    package func appendJSON(
        _ message: ArraySlice<UInt8>, to out: inout [UInt8]
    ) throws(WireError) {
        var writer = MessageWriter(self, depth: EtcdJSON.maxMessageDepth)
        try writer.append(message, to: &out)
        writer.end(to: &out)
    }

    /// Parses zero or more consecutive JSON messages and returns their protobuf encodings.
    ///
    /// - Throws: If the text is invalid or has more than `maxCount` messages.
    package func messages(
        inJSON text: [UInt8], maxCount: Int
    ) throws(JSONReader.ParseError) -> [[UInt8]] {
        var unknown: String?
        return try messages(inJSON: text, maxCount: maxCount, firstUnknown: &unknown)
    }

    /// - Parameter firstUnknown: Receives the first ignored property, with its message's name.
    package func messages(
        inJSON text: [UInt8], maxCount: Int, firstUnknown: inout String?
    ) throws(JSONReader.ParseError) -> [[UInt8]] {
        var reader = JSONReader(text, maxDepth: EtcdJSON.maxJSONDepth)
        var messages: [[UInt8]] = []
        while !reader.isAtEnd() {
            guard messages.count < maxCount else {
                throw reader.fault(
                    maxCount == 1
                        ? "expected only one message"
                        : "expected at most \(maxCount) messages")
            }
            var message: [UInt8] = []
            if try !reader.skipNull() { try read(from: &reader, to: &message, &firstUnknown) }
            messages.append(message)
        }
        return messages
    }
}
