import EtcdWire
import FoundationEssentials
import KVClient
import MartletSettings

/// The values that an import or a rollout is to give to the keys under a prefix.
///
/// Bulk commands spare secrets, because those are managed apart from the other settings. A prune deletes
/// no marked key, and a copy between prefixes neither takes nor replaces one.
package struct ImportSource {
    /// A key under the destination prefix, and its new value.
    package struct Entry: Sendable {
        package let key: [UInt8]
        let value: PlannedValue

        package init(key: [UInt8], value: PlannedValue) {
            self.key = key
            self.value = value
        }
    }

    /// What messages call the source and its parts.
    package struct Wording {
        package let name: String
        /// The argument that names the source.
        let argument: String
        package let item: String
        /// What a key of the destination has in the source.
        let counterpart: String
        package let skipReason: String
    }

    package let wording: Wording
    package let destination: DirectoryPrefix
    package private(set) var entries: [Entry] = []
    /// The number of items that are neither imported nor excluded by the user.
    package private(set) var skippedCount: Int = 0
    /// The number of items that could not be read. Their errors have been reported.
    package var failureCount: Int = 0
    /// The keys that are secret in a backup, and that no mark of the store covers.
    private(set) var exposedKeys: [[UInt8]] = []
    /// The store's marks, if the source or a prune needs them.
    private(set) var marks: SecretMarks = SecretMarks()
    /// Whether the source would leave out a key, which is given without the destination prefix.
    let skips: ([UInt8]) -> Bool

    /// The files of a directory.
    package init(
        _ entries: [Entry], of directory: String, for destination: DirectoryPrefix,
        skippedCount: Int,
        skips: @escaping ([UInt8]) -> Bool
    ) {
        wording = Wording(
            name: directory, argument: "the directory", item: "file", counterpart: "file",
            skipReason: "not a regular file")
        self.destination = destination
        self.entries = entries
        self.skippedCount = skippedCount
        self.skips = skips
    }

    /// The permanent keys of a prefix in the store or in a backup.
    ///
    /// - Parameters:
    ///   - name: the source in messages, and the flag that names it.
    ///   - backupMarks: the marks of a backup, which apply beside those of the store.
    ///   - isExcluded: takes a key without its prefix.
    package init(
        _ pairs: [Etcd.KeyValue], under prefix: DirectoryPrefix, for destination: DirectoryPrefix,
        name: (source: String, flag: String), backupMarks: SecretMarks = SecretMarks(),
        _ session: ChangeSession, isExcluded: @escaping ([UInt8]) -> Bool
    ) async throws {
        self.destination = destination
        let marks: SecretMarks = try await session.store.readableMarks() ?? SecretMarks()
        self.marks = marks
        // A backup's keys return to their own place, with the marks too if they are all keys.
        let isCopy: Bool = prefix.bytes != destination.bytes
        var skipped: Set<[UInt8]> = []
        var secrets: [String] = []
        for pair in pairs {
            let relative: [UInt8] = Array(pair.key.dropFirst(prefix.bytes.count))
            let isOwnKey: Bool = pair.key.count < prefix.bytes.count
            guard let key = isOwnKey ? destination.directoryKey : destination.bytes + relative,
                isOwnKey || !isExcluded(relative)
            else { continue }
            let isSecret: Bool = marks.cover(pair.key) || backupMarks.cover(pair.key)
            if pair.lease != 0 {
                skipped.insert(relative)
            } else if isCopy, isSecret || marks.cover(key) {
                skipped.insert(relative)
                secrets.append((isSecret ? Array(pair.key) : key).quoted)
            } else {
                entries.append(Entry(key: key, value: PlannedValue(pair.value)))
                if isSecret, !marks.cover(key), !prefix.bytes.isEmpty { exposedKeys.append(key) }
            }
        }
        wording = Wording(
            name: name.source, argument: name.flag, item: "key", counterpart: "counterpart",
            skipReason: secrets.isEmpty ? "attached to a lease" : "secret, or attached to a lease")
        skippedCount = skipped.count
        skips = { [skipped] in skipped.contains($0) || isExcluded($0) }
        guard !secrets.isEmpty else { return }
        session.console.note(
            "skipped \(Words.count(secrets.count, "secret key")), which a copy neither reads nor "
                + "replaces: \(Words.list(secrets)). Write each one with kvctl put")
    }

    /// This source with the marks that a prune needs.
    func readingMarks(in store: any KeyStore) async throws -> ImportSource {
        var source: ImportSource = self
        if marks.isEmpty { source.marks = try await store.readableMarks() ?? SecretMarks() }
        return source
    }

    /// Whether a prune would delete a permanent key that the source lacks.
    func owns(_ key: Data) -> Bool {
        key.starts(with: destination.bytes) && Pruning.exemption(of: key, self) == nil
    }
}
