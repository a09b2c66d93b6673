import MartletGoTemplate

/// sprig's map functions. Keys are sorted, whereas Go's order is random.
enum SprigMaps {
    private static func merged(overrides: Bool) -> Function {
        Function(.textMap, others: .textMap) { call in
            var result = call.map(0)
            for place in call.arguments.indices.dropFirst() {
                result = try Maps.merge(result, call.map(place), overrides: overrides, call.meter)
            }
            return .map(result)
        }
    }

    /// Keeps only the listed keys (`pick`), or only the others (`omit`).
    private static func filtered(keepsListed: Bool) -> Function {
        Function(.textMap, others: .text) { call in
            let names = Set(call.arguments.dropFirst().map(\.bytes))
            return .map(
                Map(
                    call.map(0).entries.filter {
                        names.contains($0.key.value.bytes) == keepsListed
                    }))
        }
    }

    /// The value at a path of keys. The last two arguments are the default and the map.
    private static func dig(_ call: Function.Call) throws(Failure) -> Value {
        guard call.arguments.count >= 3, let map = call.arguments.last else {
            throw Failure("expected keys, a default and a map")
        }
        var value = map
        for name in call.arguments.dropLast(2) {
            guard case .map(let map) = value else {
                throw Failure("cannot look up \(name.name) in a value that is not a map")
            }
            guard let next = map[.text(name.bytes)] else {
                return call.arguments[call.arguments.count - 2]
            }
            value = next
        }
        return value
    }

    static var functions: FunctionTable {
        [
            "dict": Function(others: .any) { call in
                let all = call.arguments
                return .map(
                    Map(
                        stride(from: 0, to: all.count, by: 2).map { place in
                            let value = place + 1 < all.count ? all[place + 1] : .text([])
                            return (.text(all[place].written(call.meter)), value)
                        }))
            },
            "get": Function(.textMap, .text) { $0.map(0)[.text($0.text(1))] ?? .text([]) },
            "hasKey": Function(.textMap, .text) { .bool($0.map(0)[.text($0.text(1))] != nil) },
            "keys": Function(others: .textMap) { call in
                .texts(
                    call.arguments.indices.flatMap { call.map($0).entries.map(\.key.value.bytes) })
            },
            "values": Function(.textMap) { .list(List($0.map(0).entries.map(\.value))) },
            "pluck": Function(.text, others: .textMap) { call in
                .list(
                    List(
                        call.arguments.indices.dropFirst()
                            .compactMap { call.map($0)[.text(call.text(0))] }))
            },
            "pick": filtered(keepsListed: true),
            "omit": filtered(keepsListed: false),
            "merge": merged(overrides: false), "mustMerge": merged(overrides: false),
            "mergeOverwrite": merged(overrides: true),
            "mustMergeOverwrite": merged(overrides: true),
            "dig": Function(others: .any, body: dig),
        ]
    }
}
