import KVClient
import MartletSettings

/// Hints for an argument that selects nothing, but would with or without a leading slash, or as a
/// prefix. `config/` and `/config/` are different prefixes, which is easy to overlook.
///
/// Errors are ignored: the caller may have no permission for the alternative.
package struct SlashHint: Sendable {
    private let store: any KeyStore
    /// Whether deleted keys that the change history retains count too.
    private let includesHistory: Bool

    package init(_ store: any KeyStore, includesHistory: Bool = false) {
        self.store = store
        self.includesHistory = includesHistory
    }

    /// The same key with a leading slash added or removed; nil if either is empty.
    package static func twin(of key: [UInt8]) -> [UInt8]? {
        let slash: UInt8 = DirectoryPrefix.slash
        guard !key.isEmpty, key != [slash] else { return nil }
        return key.first == slash ? Array(key.dropFirst()) : [slash] + key
    }

    /// A hint for the range of a command that has `--prefix`.
    package func hint(forRange range: KeyRange) async -> String? {
        switch range {
        case .key(let key): await hint(forKey: key, directoryAdvice: "add --prefix")
        case .prefix(let prefix): await hint(forPrefix: prefix)
        case .from(let start): await hint(for: start, "is in the range from") { [.from($0)] }
        case .range(let start, let end):
            await hint(for: start, "is in the range from") {
                [.range($0, $0 == start ? end : Self.twin(of: end) ?? end)]
            }
        }
    }

    /// A hint for the argument of a command that reads the history.
    package func hint(forHistoryOf subtree: Subtree) async -> String? {
        await SlashHint(store, includesHistory: true).hint(for: subtree.text.rawBytes) {
            Subtree(text: String(rawBytes: $0)).ranges
        }
    }

    /// A hint if a write has just created a key whose twin exists, or the first key of a directory
    /// whose twin exists.
    package func hint(afterWriting key: [UInt8]) async -> String? {
        guard let twin = Self.twin(of: key) else { return nil }
        let end: Int = key.dropFirst().lastIndex(of: DirectoryPrefix.slash) ?? 0
        func place(_ name: [UInt8]) -> KeyRange {
            end == 0 ? .key(name) : .prefix(Array(name.dropLast(key.count - end - 1)))
        }
        // The twin comes last, because the server logs a read that the caller may not make.
        var request: Etcd.RangeRequest = .keys(place(key))
        request.keysOnly = true
        request.serializable = true
        request.limit = 2
        guard let own = try? await store.range(request).kvs, own.map(\.version) == [1],
            await count(place(twin)) > 0
        else { return nil }
        let role: String = end == 0 ? "" : " as the first key under \(place(key).start.quoted)"
        return "created \(key.quoted)\(role); did you mean \(twin.quoted)?"
    }

    /// A hint if no key has the prefix, but some have its twin.
    package func hint(forPrefix prefix: [UInt8]) async -> String? {
        await hint(for: prefix) { [.prefix($0)] }
    }

    /// A hint if the key does not exist, but its twin does, or keys under either do.
    ///
    /// - Parameter directoryAdvice: how to select the keys under a prefix; nil to ignore them.
    package func hint(forKey key: [UInt8], directoryAdvice: String?) async -> String? {
        guard await describe([.key(key)]) == nil else { return nil }
        let twin: [UInt8]? = Self.twin(of: key)
        let start: String = "there is no key \(key.quoted)"
        if let twin, await describe([.key(twin)]) != nil {
            return "\(start); did you mean \(twin.quoted)?"
        }
        guard let directoryAdvice else { return nil }
        let stem: [UInt8] = key.dropLast()
        if key.last == UInt8(ascii: "*"), !stem.isEmpty, let found = await describe([.prefix(stem)])
        {
            return
                "\(start), and * is no wildcard; for the keys under \(stem.quoted) (\(found)), "
                + "omit it and \(directoryAdvice)"
        }
        for name in [key, twin].compactMap({ $0 }) {
            let prefix: [UInt8] = DirectoryPrefix(name).bytes
            guard let found = await describe([.prefix(prefix)]) else { continue }
            return
                "\(start); for the keys under \(prefix.quoted) (\(found)), \(directoryAdvice)"
        }
        return nil
    }

    private func hint(
        for name: [UInt8], _ relation: String = "starts with", ranges: ([UInt8]) -> [KeyRange]
    ) async -> String? {
        guard let twin = Self.twin(of: name), await describe(ranges(name)) == nil,
            let found = await describe(ranges(twin))
        else { return nil }
        return
            "no key \(relation) \(name.quoted); did you mean \(twin.quoted) (\(found))?"
    }

    /// What the ranges contain, such as `3 keys`; nil for nothing.
    private func describe(_ ranges: [KeyRange]) async -> String? {
        var total: Int = 0
        for range in ranges { total += await count(range) }
        guard total == 0 else { return Words.count(total, "key") }
        guard includesHistory else { return nil }
        var log = ChangeLog(store, ranges: ranges)
        return (try? await log.nextRevision()) == nil ? nil : "deleted keys"
    }

    private func count(_ range: KeyRange) async -> Int {
        var request: Etcd.RangeRequest = .keys(range)
        request.countOnly = true
        request.serializable = true
        return Int((try? await store.range(request).count) ?? 0)
    }
}
