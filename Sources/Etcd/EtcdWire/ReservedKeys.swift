/// The key prefixes under which the cluster stores its own configuration. These are ordinary keys:
/// the usual permissions apply, and any etcd client can read them.
public enum ReservedKeys {
    /// The prefix of all reserved keys. It has eight bytes, so that one comparison recognizes it.
    public static let start = [UInt8]("martlet/".utf8)
    /// Followed by a key prefix, stores the validation rule for that prefix.
    public static let rules = start + [UInt8]("rules/".utf8)
    /// Followed by a key prefix, stores that its keys are secret; see `SecretMarks`.
    public static let secrets: [UInt8] = start + [UInt8]("secrets/".utf8)
    /// Followed by a key prefix, stores how many changes the change history retains for each of its
    /// keys.
    public static let history = start + [UInt8]("history/".utf8)
    /// The prefix of all canary rollout state; see `KVRollouts`.
    public static let rollouts = start + [UInt8]("rollouts/".utf8)
    /// Followed by a key, stores that key's new value during a rollout.
    public static let newValues = rollouts + [UInt8]("values/".utf8)
    /// Followed by a key prefix, stores the record of that prefix's rollout.
    public static let rolloutRecords = rollouts + [UInt8]("to/".utf8)
    /// Followed by a key prefix, a slash and a subscriber's name, stores why that subscriber failed
    /// to apply the rollout.
    public static let refusals = rollouts + [UInt8]("refusals/".utf8)
    /// The prefix of the status reports in which subscribers publish the revision they have
    /// applied.
    public static let instances = start + [UInt8]("instances/".utf8)
}

extension ArraySlice<UInt8> {
    /// Whether this is a key under `ReservedKeys.start`.
    @inlinable public var isReservedKey: Bool {
        count > 8 && self[startIndex] == 0x6d && starts(with: ReservedKeys.start)
    }
}
