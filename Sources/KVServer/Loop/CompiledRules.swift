import EtcdWire
import KVCore
import MartletValidation

/// The compiled validation rules. Use it only on the validation thread.
struct CompiledRules {
    /// The maximum number of rules. It is limited because all rules are reloaded when one changes.
    private static let maximumRules: Int = 1_000

    private var rules = RuleSet()
    /// The marks for the keys of the current job, whose values a rejection must not quote.
    var secrets: SecretMarks = SecretMarks()
    /// The compiled rules by their source text, so that a reload compiles only new rules.
    private var compiled: [[UInt8]: ValidationRule] = [:]
    /// The revision of the most recent change to a rule.
    private(set) var revision: Int64 = 0
    /// Identifies the loaded set of rules. The event loop increments it for each new set.
    var generation: UInt64 = 0

    /// Loads the stored rules, and returns an error message for each invalid one.
    mutating func load(_ stored: StoredValidationRules) -> [String] {
        var faults: [String] = []
        var rules: [(prefix: [UInt8], value: ValidationRule)] = []
        let known = compiled
        compiled = [:]
        for (prefix, text) in stored.rules {
            let key = String(decoding: ReservedKeys.rules + prefix, as: UTF8.self)
            do throws(InvalidRuleError) {
                let rule = if let rule = known[text] { rule } else { try ValidationRule(text) }
                compiled[text] = rule
                rules.append((prefix, rule))
            } catch {
                faults.append("\(key): \(error)")
            }
        }
        self.rules = RuleSet(rules)
        revision = stored.revision
        return faults
    }

    /// Returns the key used to look up the rule: for a staged value, its target key. Returns nil
    /// for other reserved keys, so that no rule can prevent changes to the rules.
    static func ruleLookupKey(of key: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        guard key.isReservedKey else { return key }
        return key.starts(with: ReservedKeys.newValues)
            ? key.dropFirst(ReservedKeys.newValues.count) : nil
    }

    func validationError(of value: ArraySlice<UInt8>, under key: ArraySlice<UInt8>) -> EtcdError? {
        reason(against: value, under: key).map {
            EtcdError(
                code: .invalidArgument,
                message: "martlet: \(String(decoding: key, as: UTF8.self)): \($0)")
        }
    }

    /// Returns why the value is invalid for the key, or nil if it is valid.
    func reason(against value: ArraySlice<UInt8>, under key: ArraySlice<UInt8>) -> String? {
        guard let key = Self.ruleLookupKey(of: key) else {
            return reservedReason(against: value, under: key)
        }
        guard let entry = rules.rule(for: key), let fault = entry.value.check(Array(value)) else {
            return nil
        }
        return
            "\(secrets.cover(key) ? fault.concealed : fault) (the rule for \(Self.text(entry.prefix[...])))"
    }

    private func reservedReason(
        against value: ArraySlice<UInt8>, under key: ArraySlice<UInt8>
    ) -> String? {
        if key.starts(with: ReservedKeys.rules) {
            let prefix = key.dropFirst(ReservedKeys.rules.count)
            guard
                rules.entries.count < Self.maximumRules
                    || rules.entry(for: prefix)?.prefix.elementsEqual(prefix) == true
            else {
                return """
                    the limit of \(Self.maximumRules) validation rules is reached; replace several \
                    with one rule for a shorter prefix
                    """
            }
            guard !prefix.isReservedKey else {
                return "reserved keys cannot have validation rules; choose another prefix"
            }
            do throws(InvalidRuleError) {
                _ = try ValidationRule(Array(value))
                return nil
            } catch {
                return "invalid validation rule: \(error)"
            }
        }
        if key.starts(with: ReservedKeys.history) {
            let count = Int(String(decoding: value, as: UTF8.self))
            if count.map({ !RetainedVersions.allowed.contains($0) }) ?? true {
                return """
                    the number of versions to keep must be from \(RetainedVersions.allowed.lowerBound) \
                    to \(RetainedVersions.allowed.upperBound); set it with kvctl history keep
                    """
            }
        }
        return nil
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String {
        bytes.isEmpty ? "all keys" : String(decoding: bytes, as: UTF8.self)
    }
}
