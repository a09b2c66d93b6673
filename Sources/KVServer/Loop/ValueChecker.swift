import EtcdWire
import KVCore
import ValueRules

/// The compiled validation rules. Belongs to the thread that validates.
struct ValueChecker {
    /// Prefixes that may have a rule: all of them are read again when one changes.
    private static let maximumRules: Int = 1_000

    private var rules: RuleSet = RuleSet()
    /// The rules by their text, so that a change compiles only what is new.
    private var compiled: [[UInt8]: ValueRule] = [:]
    /// When one of them changed last.
    private(set) var revision: Int64 = 0
    /// Counts the sets of stored rules that the event loop has seen.
    var generation: UInt64 = 0

    /// Takes over the rules as they are stored; returns what is wrong with those that can't be read.
    mutating func load(_ stored: StoredRules) -> [String] {
        var faults: [String] = []
        var rules: [(prefix: [UInt8], value: ValueRule)] = []
        let known = compiled
        compiled = [:]
        for (prefix, text) in stored.rules {
            let key = String(decoding: ReservedKeys.rules + prefix, as: UTF8.self)
            do throws(RuleFault) {
                let rule = if let rule = known[text] { rule } else { try ValueRule(text) }
                compiled[text] = rule
                // Older members cannot read it, and all members must reach the same verdict.
                guard stored.allowsExtendedRules || !rule.isExtended else {
                    faults.append("\(key): it needs cluster version 6")
                    continue
                }
                rules.append((prefix, rule))
            } catch {
                faults.append("\(key): \(error)")
            }
        }
        (self.rules, revision) = (RuleSet(rules), stored.revision)
        return faults
    }

    /// The key whose rule applies to this one: a staged value has that of its target. Nil for other
    /// reserved keys, so that rules can always be changed.
    static func ruledKey(of key: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        guard key.isReservedKey else { return key }
        return key.starts(with: ReservedKeys.newValues)
            ? key.dropFirst(ReservedKeys.newValues.count) : nil
    }

    @Sendable static func isExtendedRule(_ text: ArraySlice<UInt8>) -> Bool {
        (try? ValueRule(Array(text)))?.isExtended == true
    }

    func fault(of value: ArraySlice<UInt8>, under key: ArraySlice<UInt8>) -> EtcdError? {
        reason(against: value, under: key).map {
            EtcdError(
                code: .invalidArgument,
                message: "martlet: \(String(decoding: key, as: UTF8.self)): \($0)")
        }
    }

    /// Why a value may not be written under a key; nil if it may.
    func reason(against value: ArraySlice<UInt8>, under key: ArraySlice<UInt8>) -> String? {
        guard let key = Self.ruledKey(of: key) else {
            return reservedReason(against: value, under: key)
        }
        guard let entry = rules.rule(for: key), let fault = entry.value.check(Array(value)) else {
            return nil
        }
        return "\(fault) (the rule for \(Self.text(entry.prefix[...])))"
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
                    there are \(Self.maximumRules) rules already; one for a shorter prefix may stand for many
                    """
            }
            guard !prefix.isReservedKey else {
                return "what the cluster goes by has rules of its own; make one for other keys"
            }
            do throws(RuleFault) {
                _ = try ValueRule(Array(value))
                return nil
            } catch {
                return "this is no rule: \(error)"
            }
        }
        if key.starts(with: ReservedKeys.history) {
            let count = Int(String(decoding: value, as: UTF8.self))
            if count.map({ !KeptVersions.allowed.contains($0) }) ?? true {
                return """
                    the number of versions to keep is one from \(KeptVersions.allowed.lowerBound) to \
                    \(KeptVersions.allowed.upperBound); kvctl history keep writes it
                    """
            }
        }
        return nil
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String {
        bytes.isEmpty ? "all keys" : String(decoding: bytes, as: UTF8.self)
    }
}
