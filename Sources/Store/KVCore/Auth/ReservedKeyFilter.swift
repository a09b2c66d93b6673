import EtcdWire

/// Omits from a read the reserved keys that are about keys which the user may not read: staged values
/// and secret marks. Clients read all of a kind as one range, so that range cannot simply be denied.
final class ReservedKeyFilter: Sendable {
    private let permissions: EffectivePermissions

    /// Creates a filter, or returns nil if the user may see everything in the range.
    init?(_ permissions: EffectivePermissions?, _ range: @autoclosure () -> KeyRange) {
        guard let permissions, case let range = range(),
            !permissions.allow(.read, stagedIn: range) || range.holdsOnlySecretMarks
        else { return nil }
        self.permissions = permissions
    }

    func hides(_ version: VersionStorage) -> Bool {
        version.isReserved && hides(key: version.withKey { [UInt8]($0) })
    }

    func hides(key: [UInt8]) -> Bool {
        guard key.starts(with: ReservedKeys.secrets) else {
            return !permissions.allow(.read, stagedIn: KeyRange(key: key[...], rangeEnd: []))
        }
        return !permissions.allow(.read, key: key[...])
            && !permissions.allowReadingAnyKey(under: key.dropFirst(ReservedKeys.secrets.count))
    }
}

extension EffectivePermissions {
    /// Returns whether the user has this access to every key whose staged value is in a range.
    func allow(_ access: Permission.Access, stagedIn range: KeyRange) -> Bool {
        guard !isRoot, var keys = range.suffixes(after: ReservedKeys.newValues) else { return true }
        // No permission covers the empty key, which cannot exist.
        if keys.start.isEmpty { keys.start = [0] }
        return allow(access, keys)
    }
}

extension KeyRange {
    /// Every user may read or watch such a range, through a `ReservedKeyFilter`. A transaction may not,
    /// because its comparisons are not filtered.
    var holdsOnlySecretMarks: Bool {
        start.starts(with: ReservedKeys.secrets)
            && KeyRange(prefix: ReservedKeys.secrets[...]).end.reaches(end)
    }
}

extension RangeRequest {
    var keys: KeyRange { KeyRange(key: key, rangeEnd: rangeEnd) }
}
