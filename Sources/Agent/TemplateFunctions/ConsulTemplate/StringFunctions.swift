import Crypto
import MartletByteCoding
import MartletGoTemplate

/// consul-template's string functions. They take the string last, so that it can be piped in.
enum StringFunctions {
    static var functions: FunctionTable {
        FunctionTable(joining: [changes, encodings])
    }

    private static var changes: FunctionTable {
        [
            "split": Function(.text, .text) { call in
                let text = Strings.trimSpace(call.text(1))
                return .texts(text.isEmpty ? [] : Strings.split(text, by: call.text(0)))
            },
            "splitToMap": Function(.text, .text, .text) { call in
                let text = Strings.trimSpace(call.text(2))
                let separator = call.text(1)
                let entries = Strings.split(text, by: call.text(0)).compactMap {
                    piece -> Map.Entry? in
                    guard let place = Strings.find(separator, in: piece) else { return nil }
                    return (
                        .text(Array(piece[..<place])),
                        .text(Array(piece[(place + separator.count)...]))
                    )
                }
                return .map(Map(text.isEmpty ? [] : entries, values: .text))
            },
            "join": Function(.text, .list(.text)) { call in
                .text(Strings.join(call.list(1).map(\.bytes), call.text(0)))
            },
            "trim": Function(.text, .text) { .text(Strings.trim($0.text(1), $0.text(0))) },
            "trimPrefix": Function(.text, .text) { call in
                .text(Strings.removePrefix(call.text(0), of: call.text(1)))
            },
            "trimSuffix": Function(.text, .text) { call in
                .text(Strings.removeSuffix(call.text(0), of: call.text(1)))
            },
            "trimSpace": Function(.text) { .text(Strings.trimSpace($0.text(0))) },
            "replaceAll": Function(.text, .text, .text) { call in
                .text(try Strings.replace(call.text(2), call.text(0), by: call.text(1), call.meter))
            },
            "regexReplaceAll": Function(.text, .text, .text) { call in
                let expression = try MeteredExpression(call.text(0), call.meter)
                return .text(try expression.replaceAll(in: call.text(2), by: call.text(1)))
            },
            "toTitle": Function(.text) { .text(Strings.titleWords($0.text(0))) },
            "indent": Function(.int, .text) { call in
                guard call.integer(0) >= 0 else {
                    throw Failure("the number of spaces must not be negative")
                }
                return .text(
                    try Strings.indent(call.text(1), by: Int(call.integer(0)), call.meter))
            },
        ]
    }

    private static var encodings: FunctionTable {
        [
            "base64URLEncode": Function(.text) { call in
                let text = Base64.encode(call.text(0))
                return .string(text.replacing("+", with: "-").replacing("/", with: "_"))
            },
            "base64URLDecode": Function(.text) { .text(try Encodings.decode($0.text(0))) },
            "sha256Hex": Function(.text) {
                .string(Encodings.hexadecimal(SHA256.hash(data: $0.text(0))))
            },
            "md5sum": Function(.text) {
                .string(Encodings.hexadecimal(Insecure.MD5.hash(data: $0.text(0))))
            },
            "hmacSHA256Hex": Function(.text, .text) { call in
                let key = SymmetricKey(data: call.text(1))
                return .string(
                    Encodings.hexadecimal(
                        HMAC<SHA256>.authenticationCode(for: call.text(0), using: key)))
            },
        ]
    }
}
