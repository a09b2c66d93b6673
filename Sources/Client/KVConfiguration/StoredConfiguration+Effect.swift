import KVClient
import KVRollouts

/// Whether staged values change a setting that the program has read.
extension StoredConfiguration {
    var comparison: StagedChange.Comparison {
        { [self] in overridden(by: $0).differs(from: overridden(by: $1), in: reads.all) }
    }

    /// Whether the second variant changes a setting that the program has not read again. It may
    /// read that one only at its start.
    var isOutdated: StagedChange.Comparison {
        { [self] in
            let stable: StoredConfiguration = overridden(by: $0)
            let staged: StoredConfiguration = overridden(by: $1)
            return reads.inUse.contains { read, outcome in
                let wanted: SettingReads.Outcome = staged.outcome(of: read)
                return wanted != outcome && wanted != stable.outcome(of: read)
            }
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
