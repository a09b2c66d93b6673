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
        guard !Self.overlap(prefix.bytes, destination.bytes) else {
            throw CommandFailure.usage(
                "the prefixes \(name) and \(String(rawBytes: destination.bytes).shellQuoted) "
                    + "overlap; choose two of which neither contains the other")
        }
        try Self.checkHasNoRollouts(prefix.bytes)
        let pairs: [Etcd.KeyValue] = try await Self.pairs(under: prefix.bytes, client)
        self.init(
            pairs, under: prefix, for: destination, excluding: exclusions,
            Wording(keysOf: name, argument: "--from-prefix"))
        guard !entries.isEmpty else {
            await SlashHint.note(for: prefix.bytes, client)
            throw CommandFailure(
                "\(name) has no key to copy, so nothing was written; check --from-prefix. Excluded "
                    + "keys and keys attached to a lease are not copied")
        }
        try await check(exclusions, against: pairs, under: prefix, client)
    }

    /// Takes the permanent keys that no pattern excludes.
    init(
        _ pairs: [Etcd.KeyValue], under prefix: DirectoryPrefix, for destination: DirectoryPrefix,
        excluding exclusions: [PathPattern], _ wording: Wording
    ) {
        var entries: [Entry] = []
        var leased: Set<[UInt8]> = []
        for pair in pairs {
            let relative: [UInt8] = Array(pair.key.dropFirst(prefix.bytes.count))
            let isOwnKey: Bool = pair.key.count < prefix.bytes.count
            guard let key = isOwnKey ? destination.directoryKey : destination.bytes + relative,
                isOwnKey || !exclusions.contains(where: { $0.covers(key: relative) })
            else { continue }
            if pair.lease != 0 {
                leased.insert(relative)
            } else {
                entries.append(
                    Entry(key: key, content: .stored(pair.value), byteCount: pair.value.count))
            }
        }
        self.init(
            wording: wording, destination: destination, entries: entries,
            skippedCount: leased.count,
            skips: { [leased] key in
                leased.contains(key) || exclusions.contains { $0.covers(key: key) }
            })
    }

    /// Examines the patterns that match none of the source's keys.
    func check(
        _ exclusions: [PathPattern], against pairs: [Etcd.KeyValue], under prefix: DirectoryPrefix,
        _ client: KVClient
    ) async throws {
        let keys: [[UInt8]] = pairs.map { Array($0.key.dropFirst(prefix.bytes.count)) }
        try await UnmatchedExclusions(prefix: prefix.bytes, destination: destination.bytes).check(
            exclusions.filter { !keys.contains(where: $0.covers) }, sourceKeys: keys, client)
    }

    /// The server omits unreadable staged values silently, so they would look deleted. Those of a
    /// backup would reach canaries again.
    static func checkHasNoRollouts(_ prefix: [UInt8]) throws(CommandFailure) {
        guard overlap(prefix, ReservedKeys.rollouts) else { return }
        throw .usage(
            "\(String(rawBytes: prefix).shellQuoted) includes keys of rollouts, which cannot be "
                + "copied; choose another prefix")
    }

    private static func overlap(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.starts(with: other) || other.starts(with: one)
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

extension ImportSource.Wording {
    init(keysOf name: String, argument: String) {
        self.init(
            name: name, argument: argument, item: "key", counterpart: "counterpart",
            skipReason: "attached to a lease")
    }
}
