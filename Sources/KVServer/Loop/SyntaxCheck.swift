import MartletValidation

/// A `CheckValues` pair whose key is `martlet/syntax/FORMAT/KEY`. It asks whether a value for `KEY`
/// is well-formed in that format, whichever rule applies to `KEY`. Writes are never checked this way.
struct SyntaxCheck {
    private static let formats: [String] = ["json", "yaml", "toml"]

    private let format: String
    /// The key whose write permission the check needs.
    let target: ArraySlice<UInt8>

    /// Returns nil for any other key.
    init?(_ key: ArraySlice<UInt8>) {
        for format in Self.formats {
            let prefix: [UInt8] = Array("martlet/syntax/\(format)/".utf8)
            if key.count > prefix.count, key.starts(with: prefix) {
                self.format = format
                target = key.dropFirst(prefix.count)
                return
            }
        }
        return nil
    }

    /// Returns why the value is malformed, or nil if it is well-formed.
    func reason(against value: ArraySlice<UInt8>) -> String? {
        if format == "toml" { return ValidationRule.checkTOML(Array(value)).map { "\($0)" } }
        guard let rule = try? ValidationRule(Array(format.utf8)) else {
            preconditionFailure("every other format must be a rule type")
        }
        return rule.check(Array(value)).map { "\($0)" }
    }
}
