import MartletGoTemplate

/// Deep merging of maps.
enum Maps {
    /// Merges `source` into `target`. A target's value is kept unless it is empty or `overrides` is
    /// set.
    static func merge(
        _ target: Map, _ source: Map, overrides: Bool, _ meter: Meter
    ) throws(Failure) -> Map {
        try meter.spend(1 + target.entries.count + source.entries.count)
        var entries = Dictionary(target.entries.map { ($0.key, $0.value) }) { $1 }
        for (key, value) in source.entries {
            let old = entries[key]
            if case .map(let inner)? = old, case .map(let other) = value {
                entries[key] = .map(try merge(inner, other, overrides: overrides, meter))
            } else if old == nil || overrides || !(old?.isTrue ?? false) {
                entries[key] = value
            }
        }
        return Map(
            entries.map { ($0.key, $0.value) }, keys: target.keyType, values: target.valueType)
    }
}
