import CMartletYAML
import MartletByteCoding
import MartletGoTemplate
import MartletTextDecoding

/// Serializes values as YAML with libyaml, in the style of go-yaml: lists are not indented, and
/// strings are quoted only if they would be parsed as another type.
struct YAMLWriter {
    /// The buffer that libyaml writes to.
    private final class Output {
        var text: BoundedBuffer
        init(maxBytes: Int) { text = BoundedBuffer(maxBytes: maxBytes) }
    }

    private let emitter = UnsafeMutablePointer<yaml_emitter_t>.allocate(capacity: 1)
    private let output: Output
    private let meter: Meter

    /// Serializes a value as a document.
    static func text(of value: Value, _ meter: Meter) throws(Failure) -> [UInt8] {
        let writer = YAMLWriter(
            output: Output(maxBytes: meter.limits.textBytes), meter: meter)
        guard yaml_emitter_initialize(writer.emitter) == 1 else {
            preconditionFailure("libyaml cannot allocate an emitter")
        }
        defer {
            yaml_emitter_delete(writer.emitter)
            writer.emitter.deallocate()
        }
        yaml_emitter_set_unicode(writer.emitter, 1)
        yaml_emitter_set_output(
            writer.emitter,
            { context, bytes, count in
                guard let context, let bytes else { return 0 }
                let output = Unmanaged<Output>.fromOpaque(context).takeUnretainedValue()
                output.text.append(UnsafeBufferPointer(start: bytes, count: count))
                return output.text.isFull ? 0 : 1
            }, Unmanaged.passUnretained(writer.output).toOpaque())
        try writer.emit { yaml_stream_start_event_initialize(&$0, YAML_UTF8_ENCODING) }
        try writer.emit { yaml_document_start_event_initialize(&$0, nil, nil, nil, 1) }
        try writer.write(value)
        // Otherwise libyaml would write `...` after a string that ends with blank lines.
        writer.emitter.pointee.open_ended = 0
        try writer.emit { yaml_document_end_event_initialize(&$0, 1) }
        writer.emitter.pointee.open_ended = 0
        try writer.emit { yaml_stream_end_event_initialize(&$0) }
        return writer.output.text.bytes
    }

    private func emit(_ make: (inout yaml_event_t) -> Int32) throws(Failure) {
        try meter.spend(1)
        var event = yaml_event_t()
        guard make(&event) == 1 else { throw Failure("YAML cannot represent this string") }
        guard yaml_emitter_emit(emitter, &event) == 1 else {
            try meter.check(byteCount: output.text.bytes.count)
            throw Failure("cannot serialize the value as YAML")
        }
    }

    private func write(_ value: Value) throws(Failure) {
        switch value {
        case .null: try write(plain: "null")
        case .bool(let value): try write(plain: value ? "true" : "false")
        case .integer(let number, _): try write(plain: String(number))
        case .unsigned(let number, _): try write(plain: String(number))
        case .float(let number):
            let infinity: String = number < 0 ? "-.inf" : ".inf"
            let special = number.isNaN ? ".nan" : infinity
            try write(plain: number.isFinite ? FloatText.text(number) : special)
        case .text(let text): try write(text)
        case .list(let list):
            try emit {
                yaml_sequence_start_event_initialize(&$0, nil, nil, 1, YAML_BLOCK_SEQUENCE_STYLE)
            }
            for element in list.elements { try write(element) }
            try emit { yaml_sequence_end_event_initialize(&$0) }
        case .map(let map):
            let entries = map.entries.sorted { YAMLKeyOrder.precedes($0.key, $1.key) }
            try write(entries.map { ($0.key.value, $0.value) })
        case .object(let object):
            if let text = object.text { return try write(Array(text.utf8)) }
            if let number = object.number { return try write(number) }
            // go-yaml writes field names in lower case.
            try write(object.fields.map { (.string($0.name.lowercased()), $0.value) })
        case .sequence, .function:
            throw Failure("YAML cannot represent a value of type \(public: value.typeName)")
        }
    }

    private func write(_ members: [(key: Value, value: Value)]) throws(Failure) {
        try emit {
            yaml_mapping_start_event_initialize(&$0, nil, nil, 1, YAML_BLOCK_MAPPING_STYLE)
        }
        for member in members {
            try write(member.key)
            try write(member.value)
        }
        try emit { yaml_mapping_end_event_initialize(&$0) }
    }

    private func write(_ text: [UInt8]) throws(Failure) {
        guard let string = String(validating: text, as: UTF8.self) else {
            return try write(
                scalar: Base64.encode(text), tag: "tag:yaml.org,2002:binary",
                YAML_PLAIN_SCALAR_STYLE)
        }
        let style =
            if text.contains(0x0a) {
                YAML_LITERAL_SCALAR_STYLE
            } else if YAMLScalar.needsQuotes(string) {
                YAML_DOUBLE_QUOTED_SCALAR_STYLE
            } else {
                YAML_PLAIN_SCALAR_STYLE
            }
        try write(scalar: string, tag: nil, style)
    }

    private func write(plain text: String) throws(Failure) {
        try write(scalar: text, tag: nil, YAML_PLAIN_SCALAR_STYLE)
    }

    private func write(
        scalar text: String, tag: String?, _ style: yaml_scalar_style_t
    ) throws(Failure) {
        var text = text
        var tag: [UInt8] = tag.map { Array($0.utf8) + [0] } ?? []
        let isImplicit: Int32 = tag.isEmpty ? 1 : 0
        try emit { event in
            text.withUTF8 { bytes in
                tag.withUnsafeMutableBufferPointer { tag in
                    yaml_scalar_event_initialize(
                        &event, nil, isImplicit == 1 ? nil : tag.baseAddress, bytes.baseAddress,
                        Int32(bytes.count), isImplicit, isImplicit, style)
                }
            }
        }
    }
}

/// The order of keys in YAML output: digits within strings compare numerically, and letters sort
/// after all other characters.
enum YAMLKeyOrder {
    static func precedes(_ left: Map.Key, _ right: Map.Key) -> Bool {
        guard case .text(let left) = left, case .text(let right) = right else {
            return left < right
        }
        return precedes(Characters(left).map(\.scalar), Characters(right).map(\.scalar))
    }

    private static func precedes(_ left: [UnicodeScalar], _ right: [UnicodeScalar]) -> Bool {
        guard let place = zip(left, right).enumerated().first(where: { $1.0 != $1.1 })?.offset
        else { return left.count < right.count }
        let first = left[place]
        let second = right[place]
        guard !first.isLetter, !second.isLetter else {
            return first.isLetter == second.isLetter ? first < second : second.isLetter
        }
        // A zero within a number is a significant digit, not a leading zero.
        let isWithin =
            (first == "0" || second == "0")
            && left[..<place].reversed().prefix { $0.isDigit }.contains { $0 != "0" }
        let start: Int64 = isWithin ? 1 : 0
        let (leftNumber, leftEnd) = number(in: left, at: place, start)
        let (rightNumber, rightEnd) = number(in: right, at: place, start)
        if leftNumber != rightNumber { return leftNumber < rightNumber }
        return leftEnd == rightEnd ? first < second : leftEnd < rightEnd
    }

    private static func number(
        in text: [UnicodeScalar], at place: Int, _ start: Int64
    ) -> (value: Int64, end: Int) {
        var value = start
        var end = place
        while end < text.count, text[end].isDigit {
            value = value &* 10 &+ Int64(text[end].value) - 0x30
            end += 1
        }
        return (value, end)
    }
}
