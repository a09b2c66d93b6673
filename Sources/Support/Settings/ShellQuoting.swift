import MartletTextDecoding

extension String {
    /// The string, quoted as one shell word.
    package var shellQuoted: String {
        let isPlain =
            !isEmpty
            && utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "/"), UInt8(ascii: "."),
                    UInt8(ascii: "-"), UInt8(ascii: "_"), UInt8(ascii: ":"), UInt8(ascii: "="):
                    true
                default: false
                }
            }
        if isPlain { return self }
        // Output escapes control characters, and only this form makes a shell decode them again.
        guard TerminalText.escaped(rawBytes) == self else {
            let bytes: [UInt8] = rawBytes.flatMap {
                $0 == UInt8(ascii: "\\") || $0 == UInt8(ascii: "'")
                    ? [UInt8(ascii: "\\"), $0] : [$0]
            }
            return "$'\(TerminalText.escaped(bytes))'"
        }
        return "'"
            + split(separator: "'", omittingEmptySubsequences: false).joined(separator: "'\\''")
            + "'"
    }
}
