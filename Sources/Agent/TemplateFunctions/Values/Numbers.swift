import MartletGoTemplate

/// Parses numbers and booleans as Go's `strconv` does.
enum Numbers {
    private static func fault(_ text: [UInt8], _ wanted: String) -> Failure {
        let quoted = String(decoding: Quoting.quote(text), as: UTF8.self)
        return Failure("\(quoted) is not a valid \(public: wanted); write it in digits")
    }

    static func integer(_ text: [UInt8]) throws(Failure) -> Int64 {
        guard let number = digits(text, signed: true).flatMap({ Int64($0) }) else {
            throw fault(text, "64-bit integer")
        }
        return number
    }

    static func unsigned(_ text: [UInt8]) throws(Failure) -> UInt64 {
        guard let number = digits(text, signed: false).flatMap({ UInt64($0) }) else {
            throw fault(text, "unsigned 64-bit integer")
        }
        return number
    }

    private static func digits(_ text: [UInt8], signed: Bool) -> String? {
        let start = signed && ["+", "-"].contains(text.first.map(UnicodeScalar.init)) ? 1 : 0
        guard text.count > start, text[start...].allSatisfy({ $0 >= 0x30 && $0 <= 0x39 }) else {
            return nil
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Also accepts words such as `Inf`. A hexadecimal float requires an exponent.
    static func float(_ text: [UInt8]) throws(Failure) -> Double {
        let string = String(decoding: text, as: UTF8.self).lowercased()
        let isWord = string.contains("n")
        guard let number = Double(string), number.isFinite || isWord, !string.contains("("),
            !string.contains("0x") || string.contains("p")
        else { throw fault(text, "number") }
        return number
    }

    static func bool(_ text: [UInt8]) throws(Failure) -> Bool {
        switch String(decoding: text, as: UTF8.self) {
        case "1", "t", "T", "true", "TRUE", "True": return true
        case "0", "f", "F", "false", "FALSE", "False": return false
        default:
            let quoted = String(decoding: Quoting.quote(text), as: UTF8.self)
            throw Failure("\(quoted) is not a valid boolean; write true or false")
        }
    }
}
