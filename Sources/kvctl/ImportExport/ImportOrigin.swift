import EtcdWire
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// Where the values of an import or a rollout come from. The web UI repeats the rules for a prefix in
/// `prefixdiff.js`.
enum ImportOrigin {
    case directory(String)
    case prefix(DirectoryPrefix)
    case backup(BackupPrefix)

    /// Reads the source, and reports what it leaves out. A prefix must have a key to take, because a
    /// mistyped one must neither look like a success nor make `--prune` delete everything.
    func read(for selection: Selection, _ options: FileTreeOptions, _ session: ChangeSession)
        async throws -> ImportSource
    {
        let destination = DirectoryPrefix(selection.text.rawBytes)
        let exclusions: [PathPattern] = options.exclude
        let isExcluded: ([UInt8]) -> Bool = { key in exclusions.contains { $0.covers(key: key) } }
        let source: ImportSource
        let pairs: [Etcd.KeyValue]
        let start: [UInt8]
        switch self {
        case .directory(let directory):
            return try await Self.read(
                try options.read(directory), in: directory, for: destination, session)
        case .prefix(let prefix):
            start = prefix.bytes
            pairs = try await Self.pairs(under: start, for: destination.bytes, session.store)
            source = try await ImportSource(
                pairs, under: prefix, for: destination, name: (start.quoted, "--from-prefix"),
                session,
                isExcluded: isExcluded)
            guard !source.entries.isEmpty else {
                session.note(hint: await SlashHint(session.store).hint(forPrefix: start))
                throw CommandFailure(
                    "\(start.quoted) has no key to copy, so nothing was written; check --from-prefix. "
                        + "Excluded keys, secret keys and keys attached to a lease are not copied")
            }
        case .backup(let backup):
            start = backup.prefix.bytes
            pairs = backup.pairs
            let name: String = start.isEmpty ? backup.name : "\(start.quoted) in \(backup.name)"
            source = try await ImportSource(
                pairs, under: backup.prefix, for: destination, name: (name, "--from-backup"),
                backupMarks: backup.marks, session, isExcluded: isExcluded)
            guard !source.entries.isEmpty else {
                throw CommandFailure(
                    "\(name) has no key to import, so nothing was written; check the prefix, or use an "
                        + "older backup. Excluded keys and keys attached to a lease are skipped, and "
                        + "so are secret keys in a copy to another prefix")
            }
        }
        let keys: [[UInt8]] = pairs.map { Array($0.key.dropFirst(start.count)) }
        try await UnmatchedExclusions(prefix: start, destination: destination.bytes).check(
            exclusions.filter { !keys.contains(where: $0.covers) }, sourceKeys: keys, session)
        return source
    }

    private static func read(
        _ tree: FileTree, in directory: String, for destination: DirectoryPrefix,
        _ session: ChangeSession
    ) async throws -> ImportSource {
        let root: [UInt8] = directory.rawBytes
        let entries: [ImportSource.Entry] = tree.files.compactMap { file in
            guard let key = destination.key(ofPath: file.path) else {
                session.console.note(
                    "\(String(rawBytes: file.path)): its key would be empty; set --prefix")
                return nil
            }
            let value = PlannedValue(byteCount: file.byteCount) {
                do throws(CommandFailure) {
                    return Data(try FileIO.read(FileTree.join(root, file.path)))
                } catch {
                    throw ChangeError(error.text)
                }
            }
            return ImportSource.Entry(key: key, value: value)
        }
        var source = ImportSource(
            entries, of: directory, for: destination, skippedCount: tree.skipped.count
        ) { tree.skips(KeyPathMapping.path(ofKey: $0)) }
        source.failureCount = tree.failures.count + tree.files.count - entries.count
        try await UnmatchedExclusions(directory: directory, destination: destination.bytes).check(
            tree.unmatched,
            sourceKeys: entries.map { Array($0.key.dropFirst(destination.bytes.count)) },
            session)
        return source
    }

    /// The server omits unreadable staged values silently, so they would look deleted. Those of a
    /// backup would reach canaries again.
    static func checkHasNoRollouts(_ prefix: [UInt8]) throws(CommandFailure) {
        guard overlap(prefix, ReservedKeys.rollouts) else { return }
        throw .usage(
            "\(prefix.quoted) includes keys of rollouts, which cannot be copied; choose another prefix"
        )
    }

    private static func overlap(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.starts(with: other) || other.starts(with: one)
    }

    /// Reads the keys at one revision.
    private static func pairs(
        under prefix: [UInt8], for destination: [UInt8], _ store: any KeyStore
    )
        async throws -> [Etcd.KeyValue]
    {
        guard !overlap(prefix, destination) else {
            throw CommandFailure.usage(
                "the prefixes \(prefix.quoted) and \(destination.quoted) overlap; choose two of which "
                    + "neither contains the other")
        }
        try checkHasNoRollouts(prefix)
        do throws(KVClientError) {
            return try await store.state(of: .prefix(prefix)).pairs
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            throw CommandFailure(
                "--from-prefix needs read permission for all keys under \(prefix.quoted), so nothing "
                    + "was written: \(error)")
        }
    }
}
