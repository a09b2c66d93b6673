import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// Another prefix of the store as a source. The web UI repeats its rules in `prefixdiff.js`.
extension ImportSource {
    /// Reads the keys at one revision. It fails if there is none to copy, because a mistyped prefix
    /// must neither look like a success nor make `--prune` delete everything.
    init(
        _ prefix: DirectoryPrefix, for destination: DirectoryPrefix,
        excluding exclusions: [PathPattern], _ client: KVClient
    ) async throws {
        let name: String = String(rawBytes: prefix.bytes).shellQuoted
        try Self.checkSeparate(prefix.bytes, destination.bytes)
        var entries: [Entry] = []
        var leased: Set<[UInt8]> = []
        var keys: [[UInt8]] = []
        for pair in try await Self.pairs(under: prefix.bytes, client) {
            let relative: [UInt8] = Array(pair.key.dropFirst(prefix.bytes.count))
            keys.append(relative)
            if exclusions.contains(where: { $0.covers(key: relative) }) { continue }
            if pair.lease != 0 {
                leased.insert(relative)
            } else {
                entries.append(
                    Entry(
                        key: destination.bytes + relative, content: .stored(pair.value),
                        byteCount: pair.value.count))
            }
        }
        guard !entries.isEmpty else {
            await SlashHint.note(for: prefix.bytes, client)
            throw CommandFailure(
                "\(name) has no key to copy, so nothing was written; check --from-prefix. Excluded "
                    + "keys and keys attached to a lease are not copied")
        }
        try await UnmatchedExclusions(prefix: prefix.bytes, destination: destination.bytes).check(
            exclusions.filter { !keys.contains(where: $0.covers) }, sourceKeys: keys, client)
        self.init(
            wording: Wording(
                name: name, argument: "--from-prefix", item: "key", counterpart: "counterpart",
                skipReason: "attached to a lease"),
            destination: destination, entries: entries, skippedCount: leased.count,
            skips: { [leased] key in
                leased.contains(key) || exclusions.contains { $0.covers(key: key) }
            })
    }

    private static func checkSeparate(_ source: [UInt8], _ destination: [UInt8])
        throws(CommandFailure)
    {
        func overlapsSource(_ other: [UInt8]) -> Bool {
            source.starts(with: other) || other.starts(with: source)
        }
        let name: String = String(rawBytes: source).shellQuoted
        guard !overlapsSource(destination) else {
            throw .usage(
                "the prefixes \(name) and \(String(rawBytes: destination).shellQuoted) overlap; "
                    + "choose two of which neither contains the other")
        }
        // The server omits unreadable staged values silently, so they would look deleted.
        guard !overlapsSource(ReservedKeys.rollouts) else {
            throw .usage(
                "\(name) includes keys of rollouts, which cannot be copied; choose another prefix")
        }
    }

    private static func pairs(under prefix: [UInt8], _ client: KVClient) async throws
        -> [Etcd.KeyValue]
    {
        var pairs: [Etcd.KeyValue] = []
        var scan: RangeScan = RangeScan(client, .prefix(prefix))
        do throws(KVClientError) {
            while let page = try await scan.next() { pairs += page }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            throw CommandFailure(
                "--from-prefix needs read permission for all keys under "
                    + "\(String(rawBytes: prefix).shellQuoted), so nothing was written: \(error)")
        }
        return pairs
    }
}
