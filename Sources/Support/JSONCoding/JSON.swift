import MartletByteCoding

/// A JSON value for output. Object properties keep their order, so that output is deterministic.
package enum JSON: Equatable {
    case null
    case bool(Bool)
    case integer(Int64)
    case unsigned(UInt64)
    case number(Double)
    case string(String)
    case array([JSON])
    case object([(String, JSON)])
    case encoded([UInt8])

    package static func == (left: JSON, right: JSON) -> Bool { left.text == right.text }

    /// Bytes in base64, as Go's encoder writes them.
    @inlinable
    package static func base64(_ bytes: some Sequence<UInt8>) -> JSON {
        base64(array: Array(bytes))
    }

    @usableFromInline
    static func base64(array: [UInt8]) -> JSON { .string(Base64.encode(array)) }

    /// An array whose elements are encoded at once, so that a long one needs no large tree.
    @inlinable
    package static func array<Element>(of elements: [Element], _ json: (Element) -> JSON) -> JSON {
        var bytes: [UInt8] = []
        appendArray(elements, to: &bytes) { json($0).append(to: &$1) }
        return .encoded(bytes)
    }

    /// The compact, single-line encoding.
    package var text: String {
        var bytes: [UInt8] = []
        append(to: &bytes)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// A string as a quoted and escaped JSON literal.
    package static func quoted(_ value: String) -> String { JSON.string(value).text }

    /// Appends the compact encoding in UTF-8.
    package func append(to out: inout [UInt8]) {
        switch self {
        case .null: out.append(contentsOf: "null".utf8)
        case .bool(let value): out.append(contentsOf: (value ? "true" : "false").utf8)
        case .integer(let value):
            if value < 0 { out.append(UInt8(ascii: "-")) }
            Self.appendDigits(value.magnitude, to: &out)
        case .unsigned(let value): Self.appendDigits(value, to: &out)
        case .number(let value): out.append(contentsOf: String(value).utf8)
        case .string(let value): Self.appendQuoted(value.utf8, to: &out)
        case .array(let elements): Self.appendArray(elements, to: &out) { $0.append(to: &$1) }
        case .encoded(let bytes):
            // What follows is short, and must not cause another copy.
            out.reserveCapacity(out.count + bytes.count + 1_024)
            out += bytes
        case .object(let members):
            out.append(UInt8(ascii: "{"))
            for (index, member) in members.enumerated() {
                if index > 0 { out.append(UInt8(ascii: ",")) }
                Self.appendQuoted(member.0.utf8, to: &out)
                out.append(UInt8(ascii: ":"))
                member.1.append(to: &out)
            }
            out.append(UInt8(ascii: "}"))
        }
    }

    /// Appends an array whose elements the caller encodes.
    @inlinable
    package static func appendArray<Element>(
        _ elements: [Element], to out: inout [UInt8], _ append: (Element, inout [UInt8]) -> Void
    ) {
        out.append(UInt8(ascii: "["))
        for index in elements.indices {
            if index > 0 { out.append(UInt8(ascii: ",")) }
            append(elements[index], &out)
        }
        out.append(UInt8(ascii: "]"))
    }

    private static func appendDigits(_ value: UInt64, to out: inout [UInt8]) {
        if value >= 10 { appendDigits(value / 10, to: &out) }
        out.append(UInt8(ascii: "0") + UInt8(value % 10))
    }

    /// Appends UTF-8 bytes as a quoted and escaped JSON string.
    @inlinable
    package static func appendQuoted(_ text: some Sequence<UInt8>, to out: inout [UInt8]) {
        if text.withContiguousStorageIfAvailable({ appendQuoted(buffer: $0, to: &out) }) == nil {
            Array(text).withUnsafeBufferPointer { appendQuoted(buffer: $0, to: &out) }
        }
    }

    @usableFromInline
    static func appendQuoted(buffer: UnsafeBufferPointer<UInt8>, to out: inout [UInt8]) {
        out.append(UInt8(ascii: "\""))
        var rest: UnsafeBufferPointer<UInt8> = buffer
        while let special = rest.firstIndex(where: needsEscape) {
            out.append(contentsOf: UnsafeBufferPointer(rebasing: rest[..<special]))
            out.append(contentsOf: escape(rest[special]).utf8)
            rest = UnsafeBufferPointer(rebasing: rest[(special + 1)...])
        }
        out.append(contentsOf: rest)
        out.append(UInt8(ascii: "\""))
    }

    private static func needsEscape(_ byte: UInt8) -> Bool {
        byte < 0x20 || byte == 0x7f || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
    }

    private static func escape(_ byte: UInt8) -> String {
        switch byte {
        case UInt8(ascii: "\""): "\\\""
        case UInt8(ascii: "\\"): "\\\\"
        case UInt8(ascii: "\n"): "\\n"
        case UInt8(ascii: "\r"): "\\r"
        case UInt8(ascii: "\t"): "\\t"
        default: (byte < 0x10 ? "\\u000" : "\\u00") + String(byte, radix: 16)
        }
    }
}
