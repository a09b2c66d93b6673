import MartletGoTemplate
import MartletTextDecoding

/// Serializes maps as TOML: plain values first, then tables, each in key order.
struct TOMLWriter {
    private var out: BoundedBuffer
    private let meter: Meter

    /// Serializes a map or object as a document.
    static func text(of value: Value, _ meter: Meter) throws(Failure) -> [UInt8] {
        var writer = TOMLWriter(
            out: BoundedBuffer(maxBytes: meter.limits.textBytes), meter: meter)
        guard let members = writer.members(of: value) else {
            throw Failure(
                "a TOML document must be a map, not a value of type \(public: value.typeName)")
        }
        try writer.write(members, under: [])
        return writer.out.bytes
    }

    private typealias Member = (name: [UInt8], value: Value)

    /// The entries of a table; nil if the value is not one. Nil values are omitted, because TOML
    /// has no null.
    private func members(of value: Value) -> [Member]? {
        let all: [Member]
        switch value {
        case .map(let map):
            all = map.entries.map { ($0.key.value.printed(meter), $0.value) }
        case .object(let object) where object.text == nil && object.number == nil:
            all = object.fields.map { (Array($0.name.utf8), $0.value) }
        default: return nil
        }
        return all.filter { $0.value.type != nil }
    }

    /// The tables of a list; nil unless it is a non-empty list of only tables.
    private func tables(of value: Value) -> [[Member]]? {
        let tables = value.elements.compactMap(members)
        return tables.isEmpty || tables.count < value.elements.count ? nil : tables
    }

    private func isTable(_ value: Value) -> Bool {
        members(of: value) != nil || tables(of: value) != nil
    }

    private mutating func write(_ members: [Member], under path: [[UInt8]]) throws(Failure) {
        for member in members where !isTable(member.value) {
            indent(path.count)
            out.append(Self.key(member.name))
            out.append(" = ")
            try write(member.value)
            out.append(byte: 0x0a)
        }
        for member in members where isTable(member.value) {
            guard !out.isFull else { return }
            let path = path + [member.name]
            if let table = self.members(of: member.value) {
                if path.count == 1 { separate() }
                writeHeader("[", path, "]")
                try write(table, under: path)
            }
            for table in tables(of: member.value) ?? [] {
                separate()
                writeHeader("[[", path, "]]")
                try write(table, under: path)
            }
        }
    }

    private mutating func separate() {
        if !out.bytes.isEmpty { out.append(byte: 0x0a) }
    }

    private mutating func indent(_ depth: Int) { out.append(repeating: 0x20, count: 2 * depth) }

    private mutating func writeHeader(_ start: String, _ path: [[UInt8]], _ end: String) {
        indent(path.count - 1)
        out.append(start)
        out.append(Array(path.map(Self.key).joined(separator: ".".utf8)))
        out.append(end + "\n")
    }

    /// Writes an inline value.
    private mutating func write(_ value: Value) throws(Failure) {
        guard !out.isFull else { return }
        switch value {
        case .bool(let value): out.append(value ? "true" : "false")
        case .integer(let number, _): out.append(String(number))
        case .unsigned(let number, _): out.append(String(number))
        case .float(let number):
            let text = FloatText.text(number, shape: "f").lowercased()
            out.append(number.isFinite && !text.contains(".") ? text + ".0" : text)
        case .text(let text): out.append(Self.quoted(text))
        case .list(let list):
            out.append("[")
            for (place, element) in list.elements.enumerated() {
                if place > 0 { out.append(", ") }
                try write(element)
            }
            out.append("]")
        case .map, .object:
            if case .object(let object) = value {
                if let text = object.text { return out.append(Self.quoted(Array(text.utf8))) }
                if let number = object.number { return try write(number) }
            }
            let members = members(of: value) ?? []
            out.append("{")
            // Tables follow the other values in an inline table too.
            let ordered =
                members.filter { !isTable($0.value) } + members.filter { isTable($0.value) }
            for (place, member) in ordered.enumerated() {
                if place > 0 { out.append(", ") }
                out.append(Self.key(member.name))
                out.append(" = ")
                try write(member.value)
            }
            out.append("}")
        case .null: throw Failure("a TOML array cannot contain nil")
        case .sequence, .function:
            throw Failure("TOML cannot represent a value of type \(public: value.typeName)")
        }
    }

    private static func key(_ name: [UInt8]) -> [UInt8] {
        let isBare =
            !name.isEmpty
            && name.allSatisfy { byte in
                let scalar = UnicodeScalar(byte)
                return scalar.isASCII
                    && (scalar.isLetter || scalar.isDigit || scalar == "_" || scalar == "-")
            }
        return isBare ? name : quoted(name)
    }

    private static func quoted(_ text: [UInt8]) -> [UInt8] {
        var out = [UInt8(ascii: "\"")]
        for byte in text {
            switch byte {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"): out += [UInt8(ascii: "\\"), byte]
            case 0x08: out += "\\b".utf8
            case 0x09: out += "\\t".utf8
            case 0x0a: out += "\\n".utf8
            case 0x0c: out += "\\f".utf8
            case 0x0d: out += "\\r".utf8
            case 0..<0x20, 0x7f:
                out += ("\\u" + String(byte, radix: 16, digits: 4)).utf8
            default: out.append(byte)
            }
        }
        return out + [UInt8(ascii: "\"")]
    }
}
