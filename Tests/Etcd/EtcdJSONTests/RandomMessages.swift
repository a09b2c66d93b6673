import EtcdWire
import MartletTestSupport

@testable import EtcdJSON

extension Seeded {
    /// The first field number of Martlet's additions to etcd's messages.
    static let firstAddition: UInt32 = 1_000

    /// Returns a random message with some of etcd's fields, as an encoder would write it.
    mutating func message(_ name: MessageName, depth: Int = 4) -> [UInt8] {
        var out: [UInt8] = []
        var hasChoice = false
        for field in name.shape.fields where field.number < Self.firstAddition && chance(60) {
            switch field.cardinality {
            case .single, .optional: append(field, depth, to: &out)
            case .list: for _ in 0..<below(4) { append(field, depth, to: &out) }
            case .choice where !hasChoice:
                hasChoice = true
                append(field, depth, to: &out)
            case .choice: break
            }
        }
        return out
    }

    private mutating func append(_ field: FieldShape, _ depth: Int, to out: inout [UInt8]) {
        let number = field.number
        switch field.kind {
        case .bytes: WireWriter.appendPresentBytes(number, bytes(below(40))[...], to: &out)
        case .string:
            let texts = ["", "name", "http://a:1", "\"quoted\\\" \n\t\u{1}\u{7f}", "Grüße 🦜"]
            let text = texts[below(texts.count)]
            WireWriter.appendPresentBytes(number, Array(text.utf8)[...], to: &out)
        case .bool: WireWriter.appendPresentUInt64(number, next() % 2, to: &out)
        case .uint32: WireWriter.appendPresentUInt64(number, next() >> (32 + next() % 32), to: &out)
        case .int64, .uint64: WireWriter.appendPresentUInt64(number, integer(), to: &out)
        case .enumeration(let names):
            // Include one value without a name, which must be written as a number.
            let value = UInt64(below(names.count + 1))
            WireWriter.appendPresentUInt64(number, value, to: &out)
        case .message(let name):
            let inner = depth > 0 ? message(name, depth: depth - 1) : []
            WireWriter.appendPresentBytes(number, inner[...], to: &out)
        }
    }

    private mutating func integer() -> UInt64 {
        switch below(6) {
        case 0: 0
        case 1: .max
        case 2: 1 << 63
        default: next() >> (next() % 64)
        }
    }
}
