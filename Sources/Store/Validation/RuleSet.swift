import MartletPrefixMap

/// The validation rules of a store, each for one key or for all keys with a prefix.
public typealias RuleSet = PrefixMap<ValidationRule>

extension PrefixMap<ValidationRule> {
    /// The rule that applies to a key: that of the longest prefix, skipping other keys' exact
    /// rules.
    public func rule(for key: some Collection<UInt8>) -> Entry? {
        guard !isEmpty else { return nil }
        return entries(for: key).first { !$0.value.isExact || $0.prefix.count == key.count }
    }

    /// Validates a value against its key's rule. Returns nil if it is valid or no rule applies.
    public func check(_ value: [UInt8], for key: some Collection<UInt8>) -> InvalidValueError? {
        rule(for: key)?.value.check(value)
    }
}
