import MartletTextDecoding

/// The key of an override is `PREFIX.override:SERVICE:KIND:ID`.
///
/// It shares the prefix of the instances, so one watch and one permission cover both. It has no
/// further slash, so readers that are unaware of overrides ignore it.
extension InstanceKeys {
    /// Which setting an override key holds.
    public enum OverrideKind: String, Sendable, CaseIterable {
        /// The value is the reason.
        case drain
        /// The value is a decimal number.
        case weight
    }

    /// The parts of an override key.
    struct OverridePlace: Hashable, Sendable {
        @ExactText var service: String
        let kind: OverrideKind
        @ExactText var id: String
    }

    /// The prefix of all override keys.
    public var overridesPrefix: String { prefix + ".override:" }

    /// The prefix of one service's override keys.
    public func overridesPrefix(of service: String) -> String {
        overridesPrefix + Self.escaped(service, reserved: "%/:") + ":"
    }

    /// The key of one override.
    public func overrideKey(_ kind: OverrideKind, service: String, id: String) -> String {
        overridesPrefix(of: service) + kind.rawValue + ":" + Self.escaped(id, reserved: "%/")
    }

    /// Whether a key has the override prefix, even if it is malformed.
    func isOverride(_ key: String) -> Bool {
        key.utf8.starts(with: overridesPrefix.utf8) && place(of: key) == nil
    }

    /// The parts of a key; nil unless `overrideKey` produces exactly this key.
    func overridePlace(of key: String) -> OverridePlace? {
        let parts: [String] = key.utf8.dropFirst(overridesPrefix.utf8.count)
            .split(separator: UInt8(ascii: ":"), maxSplits: 2)
            .map { String(untrusted: PercentEncoding.decode($0)) }
        guard parts.count == 3, let kind = OverrideKind(rawValue: parts[1]),
            key.exact == overrideKey(kind, service: parts[0], id: parts[2]).exact
        else { return nil }
        return OverridePlace(service: parts[0], kind: kind, id: parts[2])
    }

    private static func escaped(_ text: String, reserved: String) -> String {
        PercentEncoding.encode(text.utf8, reserving: reserved.utf8.contains)
    }
}
