import KVClient
import MartletTextDecoding

/// The overrides in the store, including those of instances that are not registered.
package struct OverrideTable: Sendable {
    /// A longer reason is truncated, because each effective instance repeats it.
    private static let maxReasonBytes: Int = 1_024

    private let keys: InstanceKeys
    /// The overrides by service, then by instance ID. No entry is empty.
    package private(set) var services: [ExactText: [ExactText: InstanceOverride]] = [:]

    /// Creates an empty table.
    package init(keys: InstanceKeys) {
        self.keys = keys
    }

    /// An instance's override; empty if it has none.
    package subscript(service: String, id: String) -> InstanceOverride {
        get { services[service.exact]?[id.exact] ?? InstanceOverride() }
        set {
            services[service.exact, default: [:]][id.exact] = newValue.isEmpty ? nil : newValue
            if services[service.exact]?.isEmpty == true { services[service.exact] = nil }
        }
    }

    /// Applies an update of override keys. Malformed keys and values are skipped.
    package mutating func take(_ update: RangeUpdate) {
        switch update {
        case .state(let pairs, _):
            services = [:]
            for pair in pairs { take(pair, isDeleted: false) }
        case .changes(let events, _):
            for event in events { take(event.kv, isDeleted: event.type == .delete) }
        case .interrupted, .resumed: break
        }
    }

    private mutating func take(_ pair: Etcd.KeyValue, isDeleted: Bool) {
        guard let place = keys.overridePlace(of: String(untrusted: pair.key)) else { return }
        try? set(place, to: isDeleted ? nil : Array(pair.value))
    }

    /// Stores one key's value; nil deletes it. An invalid value also deletes it, and is reported.
    mutating func set(
        _ place: InstanceKeys.OverridePlace, to value: [UInt8]?
    ) throws(InstanceReader.Fault) {
        switch place.kind {
        case .drain:
            self[place.service, place.id].drainReason = value.map {
                String(
                    untrusted: String(decoding: $0.prefix(Self.maxReasonBytes), as: UTF8.self).utf8)
            }
        case .weight:
            let weight: Int? = value.flatMap(Self.weight)
            self[place.service, place.id].weight = weight
            guard weight != nil || value == nil else {
                throw InstanceReader.Fault(
                    reason: "the weight is not a number from 0 to \(InstanceOverride.maxWeight); "
                        + "set or reset it with kvctl service weight")
            }
        }
    }

    private static func weight(_ value: [UInt8]) -> Int? {
        let digits: ArraySlice<UInt8> = value[...].withoutLineEnd
        guard digits.allSatisfy((UInt8(ascii: "0")...UInt8(ascii: "9")).contains),
            let weight = Int(String(decoding: digits, as: UTF8.self)),
            weight <= InstanceOverride.maxWeight
        else { return nil }
        return weight
    }
}
