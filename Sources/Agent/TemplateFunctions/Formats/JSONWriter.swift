import MartletGoTemplate
import MartletTextDecoding

/// Serializes values as Go's `encoding/json` does: with sorted keys, and by default with `<`, `>`
/// and `&` escaped.
struct JSONWriter {
    private var out: BoundedBuffer
    private let escapesHTML: Bool
    private let isPretty: Bool
    private let meter: Meter

    /// Serializes a value.
    static func text(
        of value: Value, escapesHTML: Bool = true, isPretty: Bool = false, _ meter: Meter
    ) throws(Failure) -> [UInt8] {
        var writer = JSONWriter(
            out: BoundedBuffer(maxBytes: meter.limits.textBytes), escapesHTML: escapesHTML,
            isPretty: isPretty, meter: meter)
        try writer.write(value, depth: 0)
        return writer.out.bytes
    }

    /// A template function that serializes its argument.
    static func function(escapesHTML: Bool, isPretty: Bool) -> Function {
        Function(.any) { call in
            .text(
                try text(
                    of: call.arguments[0], escapesHTML: escapesHTML, isPretty: isPretty, call.meter)
            )
        }
    }

    private mutating func write(_ value: Value, depth: Int) throws(Failure) {
        // Stop at the limit, because shared elements can make the output exponentially large.
        guard !out.isFull else { return }
        switch value {
        case .null: out.append("null")
        case .bool(let value): out.append(value ? "true" : "false")
        case .integer(let number, _): out.append(String(number))
        case .unsigned(let number, _): out.append(String(number))
        case .float(let number):
            guard number.isFinite else {
                throw Failure("JSON cannot represent \(FloatText.text(number))")
            }
            out.append(Self.text(of: number))
        case .text(let text): write(text)
        case .list(let list):
            try write("[", "]", list.elements, depth) { writer, element throws(Failure) in
                try writer.write(element, depth: depth + 1)
            }
        case .map(let map):
            // Keys are sorted as strings, so 10 precedes 9.
            let members = map.entries
                .map { entry in (name: entry.key.value.printed(meter), value: entry.value) }
                .sorted { $0.name.lexicographicallyPrecedes($1.name) }
            try write(members, depth)
        case .object(let object):
            if let text = object.text { return write(Array(text.utf8)) }
            if let number = object.number { return try write(number, depth: depth) }
            try write(object.fields.map { (Array($0.name.utf8), $0.value) }, depth)
        case .sequence, .function:
            throw Failure("JSON cannot represent a value of type \(public: value.typeName)")
        }
    }

    private mutating func write(
        _ members: [(name: [UInt8], value: Value)], _ depth: Int
    ) throws(Failure) {
        try write("{", "}", members, depth) { writer, member throws(Failure) in
            writer.write(member.name)
            writer.out.append(writer.isPretty ? ": " : ":")
            try writer.write(member.value, depth: depth + 1)
        }
    }

    private mutating func write<Element>(
        _ start: String, _ end: String, _ elements: [Element], _ depth: Int,
        _ write: (inout JSONWriter, Element) throws(Failure) -> Void
    ) throws(Failure) {
        out.append(start)
        for (place, element) in elements.enumerated() {
            if place > 0 { out.append(",") }
            startLine(depth + 1)
            try write(&self, element)
        }
        if !elements.isEmpty { startLine(depth) }
        out.append(end)
    }

    private mutating func startLine(_ depth: Int) {
        guard isPretty else { return }
        out.append(byte: 0x0a)
        out.append(repeating: 0x20, count: 2 * depth)
    }

    /// Formats a number, with an exponent only if it is very large or very small.
    private static func text(of number: Double) -> String {
        let isPlain = number == 0 || (number.magnitude >= 1e-6 && number.magnitude < 1e21)
        guard !isPlain else { return FloatText.text(number, shape: "f") }
        return FloatText.text(number, shape: "e").replacing("e-0", with: "e-")
    }

    private mutating func write(_ text: [UInt8]) {
        out.append(byte: UInt8(ascii: "\""))
        for character in Characters(text) {
            let scalar = character.scalar
            switch scalar {
            case "\"": out.append("\\\"")
            case "\\": out.append("\\\\")
            case "\n": out.append("\\n")
            case "\r": out.append("\\r")
            case "\t": out.append("\\t")
            case "\u{08}": out.append("\\b")
            case "\u{0c}": out.append("\\f")
            case "<", ">", "&":
                escapesHTML ? writeEscape(scalar) : out.append(String(scalar))
            case "\u{2028}", "\u{2029}": writeEscape(scalar)
            default:
                if scalar.value < 0x20 || character.isInvalid {
                    writeEscape(scalar)
                } else {
                    out.append(String(scalar))
                }
            }
        }
        out.append(byte: UInt8(ascii: "\""))
    }

    private mutating func writeEscape(_ scalar: UnicodeScalar) {
        out.append("\\u" + String(scalar.value, radix: 16, digits: 4))
    }
}
