import MartletGoTemplate

/// Quoting functions for untrusted values. They are extensions, available in both dialects. Their
/// results include the quotation marks.
enum QuotingFunctions {
    private static func escaped(_ text: [UInt8], _ escapes: (UInt8) -> String?) -> [UInt8] {
        text.flatMap { byte in escapes(byte).map { Array($0.utf8) } ?? [byte] }
    }

    private static func quoted(_ text: [UInt8], mark: UInt8) -> Value {
        .text([mark] + text + [mark])
    }

    /// Rejects a NUL byte, at which other programs would truncate the string.
    private static func checkZeros(_ text: [UInt8]) throws(Failure) {
        guard !text.contains(0) else {
            throw Failure("the string contains a NUL byte, which cannot be quoted")
        }
    }

    static var functions: FunctionTable {
        [
            // Within single quotes, only the single quote itself is special.
            "quoteShell": Function(.any) { call in
                let text = call.arguments[0].printed(call.meter)
                try checkZeros(text)
                return quoted(escaped(text) { $0 == 0x27 ? "'\\''" : nil }, mark: 0x27)
            },
            "quoteNginx": Function(.any) { call in
                let text = call.arguments[0].printed(call.meter)
                try checkZeros(text)
                guard !text.contains(UInt8(ascii: "$")) else {
                    throw Failure(
                        "the string contains $, which nginx always expands as a variable; replace it first"
                    )
                }
                return quoted(
                    escaped(text) { byte in
                        byte == 0x22 || byte == 0x5c ? "\\" + String(UnicodeScalar(byte)) : nil
                    }, mark: 0x22)
            },
            // Unlike `toJSON`, this always produces a JSON string.
            "quoteJSON": Function(.any) { call in
                .text(
                    try JSONWriter.text(
                        of: .text(call.arguments[0].printed(call.meter)), call.meter))
            },
        ]
    }
}
