import EtcdWire

/// Omits a rollout's staged values from a read if the user may not read their target keys. Clients
/// read all rollouts as one range, so that range cannot simply be denied.
final class StagedValueFilter: Sendable {
    private let permissions: EffectivePermissions

    /// Creates a filter, or returns nil if the user may see everything in the range.
    init?(_ permissions: EffectivePermissions?, _ range: @autoclosure () -> KeyRange) {
        guard let permissions, !permissions.allow(.read, stagedIn: range()) else { return nil }
        self.permissions = permissions
    }

    func hides(_ version: VersionStorage) -> Bool {
        version.isReserved && hides(key: version.withKey { [UInt8]($0) })
    }

    func hides(key: [UInt8]) -> Bool {
        !permissions.allow(.read, stagedIn: KeyRange(key: key[...], rangeEnd: []))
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

extension RangeRequest {
    var keys: KeyRange { KeyRange(key: key, rangeEnd: rangeEnd) }
}
