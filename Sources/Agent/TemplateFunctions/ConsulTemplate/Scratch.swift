import MartletGoTemplate

/// consul-template's `scratch`: temporary key-value storage for one rendering.
final class Scratch: Object {
    let typeName = "*template.Scratch"
    private var values = Map()

    private func map(_ key: [UInt8]) throws(Failure) -> Map {
        switch values[.text(key)] {
        case nil: return Map()
        case .map(let map)?: return map
        case let other?:
            throw Failure(
                "\(String(decoding: key, as: UTF8.self)) is a value of type \(public: other.typeName), "
                    + "not a map; use another name")
        }
    }

    /// Charges for changing a map, which moves or copies its entries.
    private static func charge(for map: Map, _ meter: Meter) throws(Failure) {
        try meter.spend(map.entries.count / 64)
    }

    /// The setters return an empty string, so that they can be used as actions without output.
    func method(_ name: String) -> Function? {
        switch name {
        case "Key": return Function(.text) { [self] in .bool(values[.text($0.text(0))] != nil) }
        case "Get": return Function(.text) { [self] in values[.text($0.text(0))] ?? .null }
        case "Set", "SetX":
            return Function(.text, .any) { [self] call in
                try Self.charge(for: values, call.meter)
                let key = Map.Key.text(call.text(0))
                if name == "Set" || values[key] == nil { values.set(call.arguments[1], for: key) }
                return .text([])
            }
        case "MapSet", "MapSetX":
            return Function(.text, .text, .any) { [self] call in
                var map = try map(call.text(0))
                try Self.charge(for: map, call.meter)
                let key = Map.Key.text(call.text(1))
                if name == "MapSet" || map[key] == nil {
                    // Drop the stored reference first. Otherwise each insertion would copy the
                    // whole map.
                    values.set(.null, for: .text(call.text(0)))
                    map.set(call.arguments[2], for: key)
                    try call.meter.check(.map(map))
                    values.set(.map(map), for: .text(call.text(0)))
                }
                return .text([])
            }
        case "MapValues":
            return Function(.text) { [self] call in
                .list(List(try map(call.text(0)).entries.map(\.value)))
            }
        default: return nil
        }
    }
}
