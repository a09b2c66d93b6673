/// Parses integers and booleans in the syntax of Go's flags.
public enum GoNumber {
    /// Parses an integer such as `100`, `0x64`, `0b11` or `1_000`. A leading zero does not mean
    /// octal.
    public static func integer(_ text: String) -> Int64? {
        var digits = text[...]
        let isNegative = digits.first == "-"
        if let sign = digits.first, "+-".contains(sign) { digits.removeFirst() }
        let radix =
            switch digits.prefix(2).lowercased() {
            case "0x": 16
            case "0b": 2
            case "0o": 8
            default: 10
            }
        if radix != 10 { digits.removeFirst(2) }
        guard digits.first?.isHexDigit == true, digits.last?.isHexDigit == true else { return nil }
        return Int64((isNegative ? "-" : "") + digits.filter { $0 != "_" }, radix: radix)
    }

    /// Parses Go's spellings of true and false, and YAML's `yes`, `no`, `on` and `off`.
    public static func truth(_ text: String) -> Bool? {
        switch text.lowercased() {
        case "1", "t", "true", "yes", "on": true
        case "0", "f", "false", "no", "off": false
        default: nil
        }
    }
}
