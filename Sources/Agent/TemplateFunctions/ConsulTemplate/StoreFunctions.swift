import MartletGoTemplate

/// `key`, `ls` and the other functions that read the store.
struct StoreFunctions {
    let data: any TemplateData

    /// Parses a key argument, which may have a leading slash and an `@datacenter` suffix.
    private func name(_ written: [UInt8]) throws(Failure) -> [UInt8] {
        let name = written.prefix { $0 != UInt8(ascii: "@") && $0 != UInt8(ascii: "?") }
        let rest = written[name.endIndex...]
        if rest.first == UInt8(ascii: "?") {
            throw Failure("query options after ? are not supported; remove them")
        }
        try data.check(datacenter: String(decoding: rest.dropFirst(), as: UTF8.self))
        return Array(name.first == UInt8(ascii: "/") ? name.dropFirst() : name)
    }

    private func pair(_ written: [UInt8]) throws -> StoredPair? {
        guard !written.isEmpty else { return nil }
        let name = try name(written)
        let place = "the key \(String(decoding: name, as: UTF8.self))"
        let plain: LookupResult<StoredPair?> = data.pair(under: name)
        // Consul drops a leading slash, but etcd's keys usually have one.
        guard written.first == UInt8(ascii: "/") else { return try plain.get(place) }
        let isDenied: Bool = plain.isPending && data.isDenied(key: name)
        if !isDenied, let pair = try plain.get(place) { return pair }
        // Without the other spelling, a denial still makes the template wait.
        return try data.rootedPair(under: name).get(place) ?? plain.get(place)
    }

    private func value(_ written: [UInt8]) throws -> Value {
        guard !written.isEmpty else { return .text([]) }
        guard let pair = try pair(written) else {
            throw NotYet(
                "the store has no key \(String(decoding: try name(written), as: UTF8.self))")
        }
        return .text(pair.value)
    }

    /// The pairs under a prefix, with keys relative to that prefix.
    private func pairs(_ call: Function.Call, isDeep: Bool, waits: Bool) throws -> Value {
        let written = call.text(0)
        guard !written.isEmpty else { return StoredPairs.list([]) }
        let slash = UInt8(ascii: "/")
        var prefix = try name(written)
        let place = "the keys under \(String(decoding: prefix, as: UTF8.self))"
        let plain: LookupResult<[StoredPair]> = data.pairs(startingWith: prefix)
        let isDenied: Bool = plain.isPending && data.isDenied(prefix: prefix)
        var all: [StoredPair] = isDenied ? [] : try plain.get(place)
        if all.isEmpty, written.first == slash {
            all = try data.rootedPairs(startingWith: prefix).get(place)
            prefix.insert(slash, at: 0)
        }
        // A denial must not look like an empty list.
        if all.isEmpty { all = try plain.get(place) }
        try call.meter.spend(all.count)
        let pairs = all.compactMap { pair -> Value? in
            let key = Array(pair.key.dropFirst(prefix.count).drop { $0 == slash })
            guard !key.isEmpty, key.last != slash, isDeep || !key.contains(slash) else {
                return nil
            }
            return StoredPairs.value(of: pair, key: key)
        }
        guard !pairs.isEmpty || !waits else { throw NotYet("\(place): there are none") }
        return StoredPairs.list(pairs)
    }

    var table: FunctionTable {
        [
            "key": Function(.text) { try value($0.text(0)) },
            "keyExists": Function(.text) { .bool(try pair($0.text(0)) != nil) },
            "keyOrDefault": Function(.text, .text) { call in
                let value = try pair(call.text(0))?.value ?? []
                return .text(value.isEmpty ? call.text(1) : value)
            },
            "ls": Function(.text) { try pairs($0, isDeep: false, waits: false) },
            "safeLs": Function(.text) { try pairs($0, isDeep: false, waits: true) },
            "tree": Function(.text) { try pairs($0, isDeep: true, waits: false) },
            "safeTree": Function(.text) { try pairs($0, isDeep: true, waits: true) },
        ]
    }
}

extension TemplateData {
    /// Rejects any datacenter but the local one, for which a template would get the wrong data.
    func check(datacenter name: String) throws(Failure) {
        guard name.isEmpty || name.lowercased() == datacenter.lowercased() else {
            throw Failure(
                "unknown datacenter \(name); this is \(public: datacenter), so remove @\(name)")
        }
    }
}

extension LookupResult {
    fileprivate var isPending: Bool { if case .notYet = self { true } else { false } }
}
