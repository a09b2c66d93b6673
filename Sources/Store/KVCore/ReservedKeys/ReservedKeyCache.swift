import EtcdWire
import MartletPrefixMap

/// The settings that the reserved keys hold, indexed by the key prefix that each applies to.
struct ReservedKeyCache {
    /// The key prefixes whose automatic changes are retained, with the number of versions per key.
    var retainedPrefixes: PrefixMap<Int> = PrefixMap()
    /// The revision at which the validation rule of each key prefix last changed.
    var ruleRevisions: PrefixMap<Int64> = PrefixMap()
    /// The revision of the last deletion of a validation rule, after which another rule may apply
    /// to its keys.
    var ruleDeletion: Int64 = 0
    /// Whether a reserved key has changed since the cache was loaded.
    var isOutdated: Bool = false
    /// The number of times that the cache has been loaded.
    var readCount: Int = 0
}

extension ExtensionState {
    /// Invalidates the cache if the changed key is a validation rule or a retention setting.
    @inline(never) func noteReservedKey(_ version: VersionStorage) {
        version.withKey { key in
            if key.starts(with: ReservedKeys.rules) || key.starts(with: ReservedKeys.history) {
                reservedKeys.isOutdated = true
            }
        }
    }
}

extension VersionStorage {
    /// Whether the key is under `ReservedKeys.start`.
    @inline(__always) var isReserved: Bool {
        withUnsafeMutablePointers { header, elements in
            // Compare with `ReservedKeys.start` as one word. The load is in bounds, because the key
            // is longer.
            header.pointee.keyLength > 8
                && UnsafeRawPointer(elements).loadUnaligned(as: UInt64.self)
                    == UInt64(bigEndian: 0x6d61_7274_6c65_742f)
        }
    }
}
