import FoundationEssentials
import KVClient

/// The values of a source that differ from the store.
struct ImportComparison: Sendable {
    /// The files of a larger source are read again for each use.
    private static let maxKeptBytes: Int = 32 << 20

    private(set) var writes: [KeyOperation] = []
    private(set) var unchangedCount: Int = 0
    /// The errors of the files that could not be read.
    private(set) var failures: [String] = []

    /// Reads only the keys that the source has.
    init(_ source: ImportSource, _ store: any KeyStore) async throws {
        let prefix: DirectoryPrefix = source.destination
        let unconfirmed = try await UnconfirmedChanges(store) {
            $0.starts(with: prefix.directoryKey ?? prefix.bytes)
        }
        let byteCount: Int = source.entries.reduce(0) { $0 + $1.value.byteCount }
        let keepsValues: Bool = byteCount <= Self.maxKeptBytes
        try await Batches.forEach(Batches.of(source.entries, byteCount: \.value.byteCount)) {
            batch in
            let stored = try await store.pairs(of: batch.map { Data($0.key) })
            return ImportComparison(batch, stored, unconfirmed, keepsValues: keepsValues)
        } take: { part in
            writes += part.writes
            failures += part.failures
            unchangedCount += part.unchangedCount
        }
    }

    private init(
        _ entries: [ImportSource.Entry], _ stored: [Data: Etcd.KeyValue],
        _ unconfirmed: UnconfirmedChanges, keepsValues: Bool
    ) {
        for entry in entries {
            do {
                let value: Data = try entry.value.read()
                let present: Etcd.KeyValue? = stored[Data(entry.key)]
                // A value that would expire or be reverted is written again, so that it stays.
                if let present, present.lease == 0, present.value == value,
                    unconfirmed.byKey[present.key] == nil
                {
                    unchangedCount += 1
                    continue
                }
                var write = KeyOperation.put(
                    entry.key, keepsValues ? PlannedValue(value) : entry.value)
                write.storedRevision = present?.modRevision ?? 0
                writes.append(write)
            } catch {
                failures.append("\(error)")
            }
        }
    }
}
