import MartletByteCoding
import MartletGoTemplate

/// The functions that consul-template and confd define identically.
enum CommonFunctions {
    static var functions: FunctionTable {
        [
            "toLower": Function(.text) { .text(Strings.lower($0.text(0))) },
            "toUpper": Function(.text) { .text(Strings.upper($0.text(0))) },
            "base64Encode": Function(.text) { .string(Base64.encode($0.text(0))) },
            "base64Decode": Function(.text) { .text(try Encodings.decode($0.text(0))) },
            "regexMatch": Function(.text, .text) { call in
                .bool(try MeteredExpression(call.text(0), call.meter).matches(call.text(1)))
            },
        ]
    }
}
