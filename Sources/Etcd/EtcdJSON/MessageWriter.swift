import EtcdWire
import MartletByteCoding
import MartletJSONCoding

/// Writes one message as a JSON object, field by field.
struct MessageWriter {
    private let fields: [FieldShape]
    /// The remaining nesting depth, including this message.
    private let depth: Int
    /// The index in `fields` of the last field written, or nil before the first.
    private var last: Int?
    private var hasChoice = false

    init(_ name: MessageName, depth: Int) {
        fields = name.shape.fields
        self.depth = depth
    }

    /// Writes the next fields of the message, which must be complete.
    mutating func append(_ bytes: ArraySlice<UInt8>, to out: inout [UInt8]) throws(WireError) {
        guard depth > 0 else { throw .nestedTooDeeply }
        var reader = WireReader(bytes)
        while let tag = try reader.nextTag() {
            guard let place = try index(of: tag.fieldNumber) else {
                try reader.skip(tag)
                continue
            }
            switch fields[place].kind {
            case .bytes, .string, .message:
                try append(try reader.readBytes(tag), at: place, to: &out)
            case .bool, .int64, .uint64, .uint32, .enumeration:
                guard fields[place].cardinality == .list, tag.wireType == .lengthDelimited else {
                    try append(try reader.readUInt64(tag), at: place, to: &out)
                    continue
                }
                // A repeated numeric field may be packed.
                var packed = WireReader(try reader.readBytes(tag))
                while !packed.isAtEnd { try append(try packed.varint(), at: place, to: &out) }
            }
        }
    }

    /// Begins a field that holds a message and returns the writer for it; nil for any other field.
    mutating func beginMessage(
        _ number: UInt32, to out: inout [UInt8]
    ) throws(WireError) -> MessageWriter? {
        guard let place = try index(of: number), case .message(let name) = fields[place].kind else {
            return nil
        }
        try begin(place, to: &out)
        return MessageWriter(name, depth: depth - 1)
    }

    /// Ends the object.
    func end(to out: inout [UInt8]) {
        if last == nil { out.append(UInt8(ascii: "{")) }
        endList(to: &out)
        out.append(UInt8(ascii: "}"))
    }

    private func endList(to out: inout [UInt8]) {
        if let last, fields[last].cardinality == .list { out.append(UInt8(ascii: "]")) }
    }

    /// Returns the index of the field with this number, or nil if the table does not have it.
    private func index(of number: UInt32) throws(WireError) -> Int? {
        var fieldIndex = last ?? 0
        while fieldIndex < fields.count, fields[fieldIndex].number < number { fieldIndex += 1 }
        if fieldIndex < fields.count, fields[fieldIndex].number == number { return fieldIndex }
        if fields[..<fieldIndex].contains(where: { $0.number == number }) {
            throw .outOfOrder(fieldNumber: number)
        }
        return nil
    }

    /// Writes the separator and property name that precede a value.
    private mutating func begin(_ fieldIndex: Int, to out: inout [UInt8]) throws(WireError) {
        let field = fields[fieldIndex]
        guard fieldIndex != last else {
            guard field.cardinality == .list else { throw .outOfOrder(fieldNumber: field.number) }
            out.append(UInt8(ascii: ","))
            return
        }
        if field.cardinality == .choice {
            guard !hasChoice else { throw .outOfOrder(fieldNumber: field.number) }
            hasChoice = true
        }
        endList(to: &out)
        out.append(last == nil ? UInt8(ascii: "{") : UInt8(ascii: ","))
        out.append(contentsOf: field.label)
        if field.cardinality == .list { out.append(UInt8(ascii: "[")) }
        last = fieldIndex
    }

    /// Omits an empty value. Throws if it would override a value that was already written.
    private func omit(_ fieldIndex: Int) throws(WireError) {
        if fieldIndex == last { throw .outOfOrder(fieldNumber: fields[fieldIndex].number) }
    }

    // MARK: - Values

    private mutating func append(
        _ value: ArraySlice<UInt8>, at fieldIndex: Int, to out: inout [UInt8]
    ) throws(WireError) {
        let field = fields[fieldIndex]
        if case .message(let name) = field.kind {
            try begin(fieldIndex, to: &out)
            var writer = MessageWriter(name, depth: depth - 1)
            try writer.append(value, to: &out)
            return writer.end(to: &out)
        }
        guard !value.isEmpty || field.cardinality != .single else { return try omit(fieldIndex) }
        try begin(fieldIndex, to: &out)
        if case .string = field.kind {
            // JSON must be valid UTF-8, so replace invalid sequences.
            JSON.appendQuoted(String(decoding: value, as: UTF8.self).utf8, to: &out)
        } else {
            out.append(UInt8(ascii: "\""))
            Base64.append(value, to: &out)
            out.append(UInt8(ascii: "\""))
        }
    }

    private mutating func append(
        _ value: UInt64, at fieldIndex: Int, to out: inout [UInt8]
    ) throws(WireError) {
        let field = fields[fieldIndex]
        guard value != 0 || field.cardinality != .single else { return try omit(fieldIndex) }
        try begin(fieldIndex, to: &out)
        switch field.kind {
        case .bool: out.append(contentsOf: (value == 0 ? "false" : "true").utf8)
        // Quote 64-bit integers, because parsers that use floating point would round them.
        case .int64: out.append(contentsOf: "\"\(Int64(bitPattern: value))\"".utf8)
        case .uint64: out.append(contentsOf: "\"\(value)\"".utf8)
        case .uint32: out.append(contentsOf: "\(UInt32(truncatingIfNeeded: value))".utf8)
        case .enumeration(let names):
            let number = Int32(truncatingIfNeeded: value)
            let isNamed = names.indices.contains(Int(number))
            out.append(contentsOf: (isNamed ? "\"\(names[Int(number)])\"" : "\(number)").utf8)
        case .bytes, .string, .message: preconditionFailure("the field is not numeric")
        }
    }
}
