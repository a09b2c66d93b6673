import EtcdWire
import MartletByteCoding
import MartletJSONCoding

extension MessageName {
    private static let maxReportedNameBytes: Int = 64

    /// Reads a JSON object and appends its protobuf encoding.
    func read(
        from reader: inout JSONReader, to out: inout [UInt8], _ firstUnknown: inout String?
    ) throws(JSONReader.ParseError) {
        let shape = shape
        /// A bit for each field that has been read.
        var seen: UInt64 = 0
        var choice: String?
        try reader.readObject { reader, name throws(JSONReader.ParseError) in
            guard let fieldIndex = shape.index(named: name) else {
                // Some clients cannot encode an empty object and add a filler field. Numbers from
                // 1,000 on are Martlet's additions to a message that is empty in etcd.
                if firstUnknown == nil, shape.fields.contains(where: { $0.number < 1_000 }) {
                    let shown = name.prefix(Self.maxReportedNameBytes)
                    firstUnknown = "\(shape.name).\(String(decoding: shown, as: UTF8.self))"
                }
                return try reader.skipValue()
            }
            let field = shape.fields[fieldIndex]
            if try reader.skipNull() { return }
            // A repeated property is ambiguous, so reject it.
            guard seen & 1 << fieldIndex == 0 else { throw reader.fault("the field occurs twice") }
            seen |= 1 << fieldIndex
            if field.cardinality == .choice {
                if let choice { throw reader.fault("the field cannot be combined with \(choice)") }
                choice = field.name
            }
            guard field.cardinality == .list else {
                return try field.read(from: &reader, to: &out, &firstUnknown)
            }
            try reader.readArray { reader throws(JSONReader.ParseError) in
                try field.read(from: &reader, to: &out, &firstUnknown)
            }
        }
    }
}

extension FieldShape {
    /// Reads one value and appends the field.
    fileprivate func read(
        from reader: inout JSONReader, to out: inout [UInt8], _ firstUnknown: inout String?
    ) throws(JSONReader.ParseError) {
        switch kind {
        case .message(let name):
            let message = WireWriter.beginMessage(number, to: &out)
            try name.read(from: &reader, to: &out, &firstUnknown)
            WireWriter.endMessage(message, to: &out)
        case .string: append(try reader.readString(), to: &out)
        case .bytes:
            let start = try reader.startOfValue()
            guard let bytes = Base64.decode(try reader.readString()) else {
                throw reader.fault("the value is not valid base64", at: start)
            }
            append(bytes, to: &out)
        case .bool: append(try reader.readBool() ? 1 : 0, to: &out)
        case .int64: append(UInt64(bitPattern: try reader.readInteger(Int64.self)), to: &out)
        case .uint64: append(try reader.readInteger(UInt64.self), to: &out)
        case .uint32: append(UInt64(try reader.readInteger(UInt32.self)), to: &out)
        case .enumeration(let names): append(try reader.readEnumeration(names), to: &out)
        }
    }

    private func append(_ value: [UInt8], to out: inout [UInt8]) {
        guard cardinality != .single || !value.isEmpty else { return }
        WireWriter.appendPresentBytes(number, value[...], to: &out)
    }

    private func append(_ value: UInt64, to out: inout [UInt8]) {
        guard cardinality != .single || value != 0 else { return }
        WireWriter.appendPresentUInt64(number, value, to: &out)
    }
}

extension JSONReader {
    /// Returns the offset of the next value.
    fileprivate mutating func startOfValue() throws(ParseError) -> Int {
        _ = try kind()
        return offset
    }

    /// Reads an integer from a JSON number or from a string that contains one.
    fileprivate mutating func readInteger<Value: FixedWidthInteger>(
        _ type: Value.Type
    ) throws(ParseError) -> Value {
        let start = try startOfValue()
        let isString = try kind() == .string
        let number = DecimalNumber(isString ? try readString()[...] : try readNumber())
        guard let value = number?.integer(type) else {
            throw fault("expected an integer from \(Value.min) to \(Value.max)", at: start)
        }
        return value
    }

    /// Reads an enum value by name or number. Unknown numbers are accepted; the request handler
    /// validates them.
    fileprivate mutating func readEnumeration(_ names: [String]) throws(ParseError) -> UInt64 {
        guard try kind() == .string else {
            return UInt64(bitPattern: Int64(try readInteger(Int32.self)))
        }
        let start = offset
        let name = try readString()
        guard let number = names.firstIndex(where: { $0.utf8.elementsEqual(name) }) else {
            throw fault("expected one of \(names.joined(separator: ", "))", at: start)
        }
        return UInt64(number)
    }
}
