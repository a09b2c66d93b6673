import Configuration
import MartletByteCoding
import MartletJSONCoding

/// The stored value of a setting, before conversion to the requested type.
struct FoundValue {
    /// The key that holds it.
    let key: String
    /// The key, and the path within its document if there is one. Used in errors.
    let place: String
    /// Errors do not quote a secret value.
    let isSecret: Bool
    /// The stored bytes; nil for a part of a document.
    let bytes: [UInt8]?
    /// Nil for a plain string.
    let document: StoredDocument?

    /// The number of characters of a value that an error quotes.
    private static let maxQuotedCharacters = 60

    func content(as type: ConfigType) throws(KVConfigurationError) -> ConfigContent {
        switch type {
        case .string: .string(try text())
        case .int: .int(try one("an integer", Self.integer))
        case .double: .double(try one("a number", Self.number))
        case .bool: .bool(try one("true or false", Self.boolean))
        case .bytes: .bytes(try binary())
        case .stringArray: .stringArray(try texts())
        case .intArray: .intArray(try each("integers", Self.integer))
        case .doubleArray: .doubleArray(try each("numbers", Self.number))
        case .boolArray: .boolArray(try each("true or false", Self.boolean))
        case .byteChunkArray: .byteChunkArray(try each("base64", Self.base64))
        }
    }

    /// Why the conversion fails. It omits the value, which may be a secret that nobody has declared.
    func failure(as type: ConfigType) -> KVConfigurationError? {
        guard (try? content(as: type)) == nil else { return nil }
        return fault("the value cannot be converted to \(type); correct it, or undo the change")
    }

    // MARK: - Scalars

    private func text() throws(KVConfigurationError) -> String {
        if let bytes {
            guard let text = String(validating: bytes, as: UTF8.self) else {
                throw fault("expected a string, but the value is not UTF-8")
            }
            return text
        }
        guard case .text(let text) = document else {
            throw fault("expected a scalar, but the value is a list")
        }
        return text
    }

    /// The bytes of a key, or of a base64 string within a document.
    private func binary() throws(KVConfigurationError) -> [UInt8] {
        guard let bytes else { return try one("base64", Self.base64) }
        return bytes
    }

    private func one<Value>(
        _ wanted: String, _ read: (Substring) -> Value?
    ) throws(KVConfigurationError) -> Value {
        let text = try text()
        guard let value = read(Self.trimmed(text)) else { throw mismatch(wanted, text) }
        return value
    }

    // MARK: - Lists

    /// The elements of a JSON or YAML list, or of a comma-separated string.
    private func texts() throws(KVConfigurationError) -> [String] {
        switch document {
        case .list(let texts): return texts
        case .mixedList:
            throw fault(
                "expected a list of scalars, but the list contains lists, maps or null")
        case .text, .map, nil:
            let text = try text()
            let start = Self.trimmed(text).first
            guard start != "[", start != "{" else {
                throw fault(#"expected a list; write it as ["a", "b"] or as a, b"#)
            }
            return text.split(separator: ",").map { String(Self.trimmed($0)) }
        }
    }

    private func each<Value>(
        _ wanted: String, _ read: (Substring) -> Value?
    ) throws(KVConfigurationError) -> [Value] {
        var values: [Value] = []
        for text in try texts() {
            guard let value = read(Self.trimmed(text)) else {
                throw mismatch("a list of \(wanted)", text)
            }
            values.append(value)
        }
        return values
    }

    // MARK: - Parsing

    private static func integer(_ text: Substring) -> Int? {
        // A document can write an integer as 8e1 or 80.0.
        Int(text) ?? DecimalNumber(text.utf8)?.integer()
    }

    private static func number(_ text: Substring) -> Double? { Double(text) }

    private static func boolean(_ text: Substring) -> Bool? {
        switch text.lowercased() {
        case "true", "yes", "on", "1": true
        case "false", "no", "off", "0": false
        default: nil
        }
    }

    private static func base64(_ text: Substring) -> [UInt8]? { Base64.decode(Array(text.utf8)) }

    /// Trims whitespace, such as the trailing newline of a value that was stored from a file.
    private static func trimmed(_ text: some StringProtocol) -> Substring {
        let text = Substring(text).drop(while: \.isWhitespace)
        return text.lastIndex { !$0.isWhitespace }.map { text[...$0] } ?? ""
    }

    // MARK: - Errors

    private func mismatch(_ wanted: String, _ text: String) -> KVConfigurationError {
        let shown = JSON.quoted(String(text.prefix(Self.maxQuotedCharacters)))
        return fault(
            "expected \(wanted), but found \(isSecret ? "a different secret value" : shown)")
    }

    private func fault(_ cause: String) -> KVConfigurationError {
        KVConfigurationError(place: place, cause: cause)
    }
}
