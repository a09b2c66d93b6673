import KVClient
import KVRollouts

/// Whether staged values change a setting that the program has read.
extension StoredConfiguration {
    var comparison: StagedChange.Comparison {
        { [self] in overridden(by: $0).differs(from: overridden(by: $1), in: reads.all) }
    }

    /// Counts only the settings that the program has read again with the second variant's values.
    /// It may read others only at its start.
    var observedComparison: StagedChange.Comparison {
        { [self] in
            let staged: StoredConfiguration = overridden(by: $1)
            let current = reads.inUse.filter { read, outcome in staged.outcome(of: read) == outcome
            }
            return overridden(by: $0).differs(from: staged, in: Array(current.keys))
        }
    }

    private func differs(from other: StoredConfiguration, in settings: [SettingReads.Read]) -> Bool
    {
        guard errors() == other.errors() else { return true }
        return settings.contains { read in
            let own: FoundValue? = try? find(read.name)
            let others: FoundValue? = try? other.find(read.name)
            return own?.bytes != others?.bytes || own?.document != others?.document
        }
    }

    private func overridden(by overrides: StagedChange.Overrides) -> StoredConfiguration {
        var staged = StagedKeys()
        staged.all = Set(overrides.keys)
        let events: [Etcd.Event] = overrides.map { key, value in
            var event = Etcd.Event()
            event.type = value == nil ? .delete : .put
            event.kv.key = key.kvBytes
            event.kv.value = (value ?? []).kvBytes
            return event
        }
        var copy: StoredConfiguration = self
        _ = copy.apply(events, staged: staged)
        return copy
    }
}
