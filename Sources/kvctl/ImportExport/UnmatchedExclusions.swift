import EtcdWire
import FoundationEssentials
import Glibc
import KVClient
import MartletClientCommand
import MartletSettings

/// Examines the `--exclude` patterns that match nothing in an import's source.
///
/// A pattern that was written for full keys or paths protects nothing, so the import would overwrite
/// or delete the very keys that it names. Any other is harmless, such as `*.md` without such files.
struct UnmatchedExclusions {
    private static let pageKeys: Int64 = 5_000

    private let destination: [UInt8]
    /// What the patterns are relative to, and what it contains.
    private let source: (name: String, item: String)
    /// What a mistaken pattern may begin with, as a whole or from one of its slashes on.
    private let roots: [(text: [UInt8], isPath: Bool)]

    init(prefix: [UInt8], destination: [UInt8]) {
        self.destination = destination
        source = (String(rawBytes: prefix).shellQuoted, "key")
        roots = [(prefix, false), (destination, false)]
    }

    init(directory: String, destination: [UInt8]) {
        self.destination = destination
        source = (directory.shellQuoted, "file")
        let resolved = FileIO.withPath(directory.rawBytes) { realpath($0, nil) }
        defer { free(resolved) }
        let paths = [directory, resolved.map { String(rawCString: $0) }].compactMap(\.self)
        roots = [(destination, false)] + paths.map { ($0.rawBytes + [KeyPathMapping.slash], true) }
    }

    /// Fails for a mistaken pattern, and notes one that matches no stored key either.
    ///
    /// - Parameter sourceKeys: without their prefix.
    func check(_ unmatched: [PathPattern], sourceKeys: [[UInt8]], _ client: KVClient) async throws {
        guard !unmatched.isEmpty else { return }
        let destinationKeys: [[UInt8]] = try await destinationKeys(client)
        for pattern in unmatched where !destinationKeys.contains(where: pattern.covers) {
            let flag: String = "--exclude \(pattern.argument.shellQuoted)"
            guard !matchesWithRoot(pattern, sourceKeys + destinationKeys) else {
                throw CommandFailure(
                    "\(flag) matches keys only with their prefix or directory, so nothing was "
                        + "written; write the pattern relative to \(source.name), or remove it")
            }
            Output.note(
                "kvctl: note: \(flag) matches no \(source.item); patterns are relative to "
                    + source.name)
        }
    }

    private func matchesWithRoot(_ pattern: PathPattern, _ keys: [[UInt8]]) -> Bool {
        let slash: UInt8 = KeyPathMapping.slash
        return roots.contains { root, isPath in
            // A prefix such as `app.` ends within the first name of its keys.
            let partialName = Array(
                root.suffix(from: root.lastIndex(of: slash).map { $0 + 1 } ?? 0))
            let directories = root.dropLast(partialName.count).split(separator: slash)
                .filter { !$0.elementsEqual(".".utf8) }.map(Array.init)
            // A name such as `tmp` means any directory of that name, and not one above the source.
            if isPath, !pattern.isAnchored, pattern.covers(path: directories + [[0]]) {
                return false
            }
            return (0...directories.count).dropFirst(partialName.isEmpty ? 1 : 0).contains {
                depth in
                keys.contains {
                    pattern.covers(
                        path: directories.suffix(depth)
                            + KeyPathMapping.path(ofKey: partialName + $0))
                }
            }
        }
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
