import EtcdWire
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// Reports the `--exclude` patterns that match nothing, because they were written for full keys.
struct UnmatchedExclusions {
    private static let pageKeys: Int64 = 5_000

    let source: [UInt8]
    let destination: [UInt8]

    /// Fails for a copy's pattern that was written for full keys, because it would overwrite or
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

    /// Names the stored keys that the import of a directory changes, although a pattern was meant to
    /// protect them. Released pipelines may have such a pattern, so this is not an error.
    static func warn(ofUnprotectedKeysIn plan: ImportPlan, _ source: ImportSource) {
        let prefix: [UInt8] = plan.prefix.bytes
        for pattern in source.unmatchedExclusions {
            let unprotected: [ImportPlan.Change] = plan.changes.filter {
                $0.kind != .new
                    && matches(pattern, Array($0.key.dropFirst(prefix.count)), after: prefix)
            }
            for (kind, verb) in [
                (ImportPlan.Change.Kind.deleted, "deletes"), (.changed, "overwrites"),
            ] {
                let keys: [String] = unprotected.filter { $0.kind == kind }.map {
                    String(rawBytes: $0.key).shellQuoted
                }
                guard !keys.isEmpty else { continue }
                Output.printError(
                    "warning: this import \(verb) \(Words.list(keys)), although --exclude "
                        + "\(pattern.argument.shellQuoted) would match the full key. Patterns are "
                        + "relative; to protect a key, leave \(String(rawBytes: prefix).shellQuoted) "
                        + "out of the pattern")
            }
        }
    }

    private func matchesWithPrefix(_ pattern: PathPattern, _ keys: [[UInt8]]) -> Bool {
        [source, destination].contains { prefix in
            keys.contains { Self.matches(pattern, $0, after: prefix) }
        }
    }

    private static func matches(_ pattern: PathPattern, _ key: [UInt8], after prefix: [UInt8])
        -> Bool
    {
        trailingParts(of: prefix).contains { pattern.covers(key: $0 + key) }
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
