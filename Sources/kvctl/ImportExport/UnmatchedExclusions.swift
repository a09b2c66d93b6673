import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// Reports the `--exclude` patterns of a copy that match no key of either prefix.
struct UnmatchedExclusions {
    private static let pageKeys: Int64 = 5_000

    let source: [UInt8]
    let destination: [UInt8]

    /// Fails for a pattern that was written for full keys, because the copy would overwrite or
    /// delete the very keys that it is meant to protect.
    /// - Parameter sourceKeys: without their prefix.
    func check(_ patterns: [PathPattern], sourceKeys: [[UInt8]], _ client: KVClient) async throws {
        let unmatched: [PathPattern] = patterns.filter { !sourceKeys.contains(where: $0.covers) }
        guard !unmatched.isEmpty else { return }
        let destinationKeys: [[UInt8]] = try await destinationKeys(client)
        let name: String = String(rawBytes: source).shellQuoted
        for pattern in unmatched where !destinationKeys.contains(where: pattern.covers) {
            let flag: String = "--exclude \(pattern.argument.shellQuoted)"
            guard !matchesWithPrefix(pattern, sourceKeys + destinationKeys) else {
                throw CommandFailure(
                    "\(flag) matches keys only with their prefix, so nothing was written; write "
                        + "the pattern relative to \(name), or remove it")
            }
            Output.note("kvctl: note: \(flag) matches no key; patterns are relative to \(name)")
        }
    }

    private func matchesWithPrefix(_ pattern: PathPattern, _ keys: [[UInt8]]) -> Bool {
        [source, destination].flatMap(Self.trailingParts).contains { part in
            keys.contains { pattern.covers(key: part + $0) }
        }
    }

    /// `shop/prod/` and `prod/` for `/shop/prod/`. A pattern's leading slash only anchors it.
    private static func trailingParts(of prefix: [UInt8]) -> [[UInt8]] {
        prefix.split(separator: KeyPathMapping.slash).map { Array(prefix[$0.startIndex...]) }
    }

    /// Without their prefix. Empty if some are unreadable: only `--prune` needs to read all.
    private func destinationKeys(_ client: KVClient) async throws(KVClientError) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        var scan = RangeScan(client, KeyDirectory.keys(destination, pageKeys: Self.pageKeys))
        do throws(KVClientError) {
            while let page = try await scan.next() {
                keys += page.map { Array($0.key.dropFirst(destination.count)) }
            }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
        }
        return keys
    }
}
