import EtcdWire
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// Examines the `--exclude` patterns that match nothing in an import's source.
///
/// A pattern that was written for full keys or paths protects nothing, so the import would overwrite
/// or delete the very keys that it names. Any other is harmless, such as `*.md` without such files.
struct UnmatchedExclusions {
    private let destination: [UInt8]
    /// What the patterns are relative to, and what it contains.
    private let source: (name: String, item: String)
    /// What a mistaken pattern may begin with, as a whole or from one of its slashes on.
    private let roots: [[UInt8]]
    /// A directory's exclusions, such as `tmp/`, often name what lies above it too.
    private var ignoresAncestors: Bool = false

    init(prefix: [UInt8], destination: [UInt8]) {
        self.destination = destination
        source = (String(rawBytes: prefix).shellQuoted, "key")
        roots = [prefix, destination]
    }

    init(directory: String, destination: [UInt8]) {
        self.destination = destination
        source = (directory.shellQuoted, "file")
        let paths = [directory.rawBytes, FileIO.realPath(directory.rawBytes)].compactMap(\.self)
        roots = [destination] + paths.map { $0 + [KeyPathMapping.slash] }
        ignoresAncestors = true
    }

    /// Fails for a mistaken pattern, and notes one that matches no stored key either.
    ///
    /// - Parameter sourceKeys: without their prefix.
    func check(_ unmatched: [PathPattern], sourceKeys: [[UInt8]], _ session: ChangeSession)
        async throws
    {
        guard !unmatched.isEmpty else { return }
        let destinationKeys: [[UInt8]] = try await destinationKeys(session.store)
        for pattern in unmatched where !destinationKeys.contains(where: pattern.covers) {
            let flag: String = "--exclude \(pattern.argument.shellQuoted)"
            guard !matchesWithRoot(pattern, sourceKeys + destinationKeys) else {
                throw CommandFailure(
                    "\(flag) matches keys only with their prefix or directory, so nothing was "
                        + "written; write the pattern relative to \(source.name), or remove it")
            }
            session.console.note(
                "note: \(flag) matches no \(source.item); patterns are relative to "
                    + source.name)
        }
    }

    private func matchesWithRoot(_ pattern: PathPattern, _ keys: [[UInt8]]) -> Bool {
        let slash: UInt8 = KeyPathMapping.slash
        return roots.contains { root in
            // A prefix such as `app.` ends within the first name of its keys.
            let partialName = Array(
                root.suffix(from: root.lastIndex(of: slash).map { $0 + 1 } ?? 0))
            let directories = root.dropLast(partialName.count).split(separator: slash)
                .filter { !$0.elementsEqual(".".utf8) }.map(Array.init)
            return (0...directories.count).dropFirst(partialName.isEmpty ? 1 : 0).contains {
                depth in
                func covers(_ key: [UInt8]) -> Bool {
                    pattern.covers(
                        path: directories.suffix(depth)
                            + KeyPathMapping.path(ofKey: partialName + key))
                }
                // A pattern that would cover any key at all was not written for one of them.
                return keys.contains(where: covers) && !(ignoresAncestors && covers([0x01]))
            }
        }
    }

    /// Without their prefix. Empty if some are unreadable: only `--prune` needs to read all.
    private func destinationKeys(_ store: any KeyStore) async throws -> [[UInt8]] {
        let pairs: [Etcd.KeyValue]? = try await ifPermitted {
            try await store.state(of: .prefix(destination), revision: 0, keysOnly: true).pairs
        }
        return (pairs ?? []).map { Array($0.key.dropFirst(destination.count)) }
    }
}
