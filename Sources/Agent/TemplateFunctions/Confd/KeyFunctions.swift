import MartletGoTemplate

/// confd's functions that read the store. In confd, all keys begin with a slash.
struct KeyFunctions {
    let data: any TemplateData

    private static let slash = UInt8(ascii: "/")
    static let pairType = ValueType.object("memkv.KVPair")

    private func value(_ pair: StoredPair) -> Value {
        .object(
            Record(
                "\(Self.pairType)",
                [("Key", .text([Self.slash] + pair.key)), ("Value", .text(pair.value))]))
    }

    private func find(_ key: [UInt8]) throws -> StoredPair? {
        guard key.first == Self.slash else { return nil }
        return try data.pair(under: Array(key.dropFirst()))
            .get("the key \(String(decoding: key, as: UTF8.self))")
    }

    private func pair(_ key: [UInt8]) throws -> StoredPair {
        if let pair = try find(key) { return pair }
        let name = String(decoding: key, as: UTF8.self)
        guard key.first == Self.slash else {
            throw Failure(
                "the key \(name) must begin with a slash; write /\(name)")
        }
        throw NotYet("the store has no key \(name)")
    }

    private func pairs(startingWith prefix: [UInt8], _ meter: Meter) throws -> [StoredPair] {
        guard prefix.isEmpty || prefix.first == Self.slash else { return [] }
        let pairs = try data.pairs(startingWith: Array(prefix.dropFirst()))
            .get("the keys under \(String(decoding: prefix, as: UTF8.self))")
        try meter.spend(pairs.count)
        return pairs
    }

    private func pairs(matching text: [UInt8], _ meter: Meter) throws -> [StoredPair] {
        let pattern = try PathPattern(text)
        return try pairs(startingWith: pattern.prefix, meter).filter { pair in
            // Matching may backtrack over every position for each `*`.
            try meter.spend(pair.key.count * text.count / 256)
            return pattern.matches([Self.slash] + pair.key)
        }
    }

    /// The names of a path's direct children. For `/`, only keys without a second slash are listed.
    private func names(under path: [UInt8], onlyDirectories: Bool, _ meter: Meter) throws -> Value {
        let directory: [UInt8] = Paths.clean(path)
        let inside: [UInt8] = directory + [Self.slash]
        let stem = Array(directory.drop { $0 == Self.slash })
        var names: [ArraySlice<UInt8>] = []
        for pair in try pairs(startingWith: [Self.slash] + stem, meter) {
            let key = [Self.slash] + pair.key
            if key == path {
                if !onlyDirectories { names.append(Paths.base(key)[...]) }
                continue
            }
            let parent: [UInt8] = Paths.directory(key)
            guard parent == directory || parent.starts(with: inside) else { continue }
            var rest: ArraySlice<UInt8> = key.dropFirst(key.starts(with: path) ? path.count : 0)
            if rest.first == Self.slash { rest.removeFirst() }
            let name: ArraySlice<UInt8> = rest.prefix { $0 != Self.slash }
            if !onlyDirectories || name.count < rest.count { names.append(name) }
        }
        // They are nearly sorted already.
        names.sort { $0.lexicographicallyPrecedes($1) }
        return .texts(
            names.indices.compactMap {
                $0 > 0 && names[$0 - 1] == names[$0] ? nil : Array(names[$0])
            })
    }

    var table: FunctionTable {
        [
            "exists": Function(.text) { .bool(try find($0.text(0)) != nil) },
            "get": Function(.text) { value(try pair($0.text(0))) },
            "getv": Function(.text, others: .text) { call in
                if call.arguments.count > 1 {
                    return .text(try find(call.text(0))?.value ?? call.text(1))
                }
                return .text(try pair(call.text(0)).value)
            },
            "gets": Function(.text) { call in
                .list(
                    List(
                        try pairs(matching: call.text(0), call.meter).map(value), of: Self.pairType)
                )
            },
            "getvs": Function(.text) { call in
                .texts(
                    try pairs(matching: call.text(0), call.meter).map(\.value)
                        .sorted { $0.lexicographicallyPrecedes($1) })
            },
            "ls": Function(.text) {
                try names(under: $0.text(0), onlyDirectories: false, $0.meter)
            },
            "lsdir": Function(.text) {
                try names(under: $0.text(0), onlyDirectories: true, $0.meter)
            },
        ]
    }
}
