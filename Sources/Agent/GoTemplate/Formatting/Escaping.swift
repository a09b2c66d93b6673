import MartletTextDecoding

/// The escaping functions `html`, `urlquery` and `js`.
enum Escaping {
    /// Escapes HTML text and attribute values.
    static func html(_ text: [UInt8], _ maxBytes: Int) -> [UInt8] {
        replace(text, maxBytes) { byte in
            switch byte {
            case 0: "\u{fffd}"
            case UInt8(ascii: "\""): "&#34;"
            case UInt8(ascii: "'"): "&#39;"
            case UInt8(ascii: "&"): "&amp;"
            case UInt8(ascii: "<"): "&lt;"
            case UInt8(ascii: ">"): "&gt;"
            default: nil
            }
        }
    }

    /// Escapes a URL query component.
    static func query(_ text: [UInt8], _ maxBytes: Int) -> [UInt8] {
        replace(text, maxBytes) { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"),
                UInt8(ascii: "."), UInt8(ascii: "~"):
                nil
            case 0x20: "+"
            default: "%" + String(byte, radix: 16, digits: 2, uppercase: true)
            }
        }
    }

    private static func replace(
        _ text: [UInt8], _ maxBytes: Int, _ replacement: (UInt8) -> String?
    ) -> [UInt8] {
        var out = BoundedBuffer(maxBytes: maxBytes)
        for byte in text {
            if let escaped = replacement(byte) {
                out.append(escaped)
            } else {
                out.append(byte: byte)
            }
        }
        return out.bytes
    }

    /// Escapes the contents of a JavaScript string.
    static func script(_ text: [UInt8], _ maxBytes: Int) -> [UInt8] {
        var out = BoundedBuffer(maxBytes: maxBytes)
        for character in Characters(text) {
            let scalar = character.scalar
            switch scalar {
            case "\\": out.append("\\\\")
            case "'": out.append("\\'")
            case "\"": out.append("\\\"")
            case "<": out.append("\\u003C")
            case ">": out.append("\\u003E")
            case "&": out.append("\\u0026")
            case "=": out.append("\\u003D")
            default:
                if scalar.value >= 0x20, scalar.isASCII || scalar.isPrintable {
                    out.append(String(scalar))
                } else {
                    out.append("\\u" + String(scalar.value, radix: 16, digits: 4, uppercase: true))
                }
            }
        }
        return out.bytes
    }
}
