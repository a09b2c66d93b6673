import KVClient
import MartletSettings

/// Hints for an argument that selects nothing, but would with or without a leading slash, or as a
/// prefix. `config/` and `/config/` are different prefixes, which is easy to overlook.
///
/// Errors are ignored: the caller may have no permission for the alternative.
struct SlashHint {
    private static let slash = UInt8(ascii: "/")

    private let client: KVClient
    /// Whether deleted keys that the change history retains count too.
    private let includesHistory: Bool

    init(_ client: KVClient, includesHistory: Bool = false) {
        self.client = client
        self.includesHistory = includesHistory
    }

    /// The same key with a leading slash added or removed; nil if either is empty.
    static func twin(of key: [UInt8]) -> [UInt8]? {
        guard !key.isEmpty, key != [slash] else { return nil }
        return key.first == slash ? Array(key.dropFirst()) : [slash] + key
    }

    // MARK: - Printing

    /// Prints a hint if no key has the prefix, but some have its twin.
    static func note(for prefix: [UInt8], _ client: KVClient) async {
        note(await SlashHint(client).hint(forPrefix: prefix))
    }

    /// Prints a hint if the key does not exist, but its twin does, or keys under either do.
    static func note(
        forKey key: [UInt8], _ client: KVClient, directoryAdvice: String? = nil
    ) async {
        note(await SlashHint(client).hint(forKey: key, directoryAdvice: directoryAdvice))
    }

    /// Prints a hint for the range of a command that has `--prefix`.
    static func note(forRange range: KeyRange, _ client: KVClient) async {
        switch range {
        case .key(let key): await note(forKey: key, client, directoryAdvice: "add --prefix")
        case .prefix(let prefix): await note(for: prefix, client)
        case .from(let start):
            note(await SlashHint(client).hint(for: start, "is in the range from") { [.from($0)] })
        case .range(let start, let end):
            let hint: String? = await SlashHint(client).hint(for: start, "is in the range from") {
                [.range($0, $0 == start ? end : twin(of: end) ?? end)]
            }
            note(hint)
        }
    }

    /// Prints a hint for the argument of a command that reads the history.
    static func note(forHistoryOf subtree: Subtree, _ client: KVClient) async {
        let hint: String? = await SlashHint(client, includesHistory: true).hint(
            for: subtree.text.rawBytes
        ) { Subtree(text: String(rawBytes: $0)).ranges }
        note(hint)
    }

    /// Prints a hint if a write has just created a key whose twin exists, or the first key of a
    /// directory whose twin exists.
    static func note(afterWriting key: [UInt8], _ client: KVClient) async {
        guard let twin = twin(of: key) else { return }
        let end: Int = key.dropFirst().lastIndex(of: slash) ?? 0
        func place(_ name: [UInt8]) -> KeyRange {
            end == 0 ? .key(name) : .prefix(Array(name.dropLast(key.count - end - 1)))
        }
        // The twin comes last, because the server logs a read that the caller may not make.
        var request: Etcd.RangeRequest = .keys(place(key))
        request.keysOnly = true
        request.serializable = true
        request.limit = 2
        guard let own = try? await client.range(request).kvs, own.map(\.version) == [1],
            await SlashHint(client).count(place(twin)) > 0
        else { return }
        let role: String = end == 0 ? "" : " as the first key under \(quoted(place(key).start))"
        note("created \(quoted(key))\(role); did you mean \(quoted(twin))?")
    }

    static func note(_ hint: String?) {
        if let hint { Output.note("kvctl: \(hint)") }
    }

    // MARK: - Finding alternatives

    func hint(forPrefix prefix: [UInt8]) async -> String? {
        await hint(for: prefix) { [.prefix($0)] }
    }

    /// - Parameter directoryAdvice: how to select the keys under a prefix; nil to ignore them.
    func hint(forKey key: [UInt8], directoryAdvice: String?) async -> String? {
        guard await describe([.key(key)]) == nil else { return nil }
        let twin: [UInt8]? = Self.twin(of: key)
        let start: String = "there is no key \(Self.quoted(key))"
        if let twin, await describe([.key(twin)]) != nil {
            return "\(start); did you mean \(Self.quoted(twin))?"
        }
        guard let directoryAdvice else { return nil }
        let stem: [UInt8] = key.dropLast()
        if key.last == UInt8(ascii: "*"), !stem.isEmpty, let found = await describe([.prefix(stem)])
        {
            return
                "\(start), and * is no wildcard; for the keys under \(Self.quoted(stem)) (\(found)), "
                + "omit it and \(directoryAdvice)"
        }
        for name in [key, twin].compactMap({ $0 }) {
            let prefix: [UInt8] = DirectoryPrefix(name).bytes
            guard let found = await describe([.prefix(prefix)]) else { continue }
            return
                "\(start); for the keys under \(Self.quoted(prefix)) (\(found)), \(directoryAdvice)"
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
            "no key \(relation) \(Self.quoted(name)); did you mean \(Self.quoted(twin)) (\(found))?"
    }

    /// What the ranges contain, such as `3 keys`; nil for nothing.
    private func describe(_ ranges: [KeyRange]) async -> String? {
        var total: Int = 0
        for range in ranges { total += await count(range) }
        guard total == 0 else { return Words.count(total, "key") }
        guard includesHistory else { return nil }
        var log = ChangeLog(client, ranges: ranges)
        return (try? await log.nextRevision()) == nil ? nil : "deleted keys"
    }

    private func count(_ range: KeyRange) async -> Int {
        var request: Etcd.RangeRequest = .keys(range)
        request.countOnly = true
        request.serializable = true
        return Int((try? await client.range(request).count) ?? 0)
    }

    private static func quoted(_ key: [UInt8]) -> String { String(rawBytes: key).shellQuoted }
}
