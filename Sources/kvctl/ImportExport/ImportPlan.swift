import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// The values that an import must write, because they differ from the store, and the keys that it
/// must delete.
struct ImportPlan {
    struct Change: Equatable, Sendable {
        enum Kind: Equatable {
            case new
            case changed
            case deleted
        }

        let key: [UInt8]
        let kind: Kind
        /// The new value, if there is one.
        var content: ImportSource.Content?
        /// The size of the value.
        var byteCount: Int = 0
        /// The revision of the stored value, or 0.
        var storedRevision: Int64 = 0

        var isDeletion: Bool { kind == .deleted }
    }

    /// The files of a larger source are read again for each use.
    private static let maxKeptBytes: Int = 32 << 20

    let prefix: DirectoryPrefix
    let unconfirmed: UnconfirmedChanges
    private(set) var changes: [Change] = []
    private(set) var unchangedCount = 0
    private(set) var failures: [String] = []

    /// Compares a source with the store, reading only the keys that the source has.
    init(_ source: ImportSource, _ client: KVClient) async throws {
        prefix = source.destination
        let own = prefix.directoryKey.map { [KeyRange.key($0)] } ?? []
        unconfirmed = try await UnconfirmedChanges(in: own + [.prefix(prefix.bytes)], client)
        let batches: [[ImportSource.Entry]] = Batches.of(source.entries, byteCount: \.byteCount)
        let keepsValues: Bool = source.entries.reduce(0) { $0 + $1.byteCount } <= Self.maxKeptBytes
        try await Batches.forEach(batches) { [unconfirmed] batch in
            try await Self.compare(batch, with: client, unconfirmed, keepsValues: keepsValues)
        } take: { result in
            changes += result.changes
            failures += result.failures
            unchangedCount += result.unchangedCount
        }
    }

    private struct Comparison: Sendable {
        var changes: [Change] = []
        var failures: [String] = []
        var unchangedCount = 0
    }

    private static func compare(
        _ sources: [ImportSource.Entry], with client: KVClient, _ unconfirmed: UnconfirmedChanges,
        keepsValues: Bool
    ) async throws -> Comparison {
        var result = Comparison()
        let stored = try await client.pairs(of: sources.map { Data($0.key) })
        for source in sources {
            do throws(CommandFailure) {
                let value: Data = try source.content.read()
                let present = stored[Data(source.key)]
                // A value that would expire or be reverted is written again, so that it stays.
                if let present, present.lease == 0, present.value == value,
                    unconfirmed.byKey[present.key] == nil
                {
                    result.unchangedCount += 1
                } else {
                    result.changes.append(
                        Change(
                            key: source.key, kind: present == nil ? .new : .changed,
                            content: keepsValues ? .stored(value) : source.content,
                            byteCount: value.count,
                            storedRevision: present?.modRevision ?? 0))
                }
            } catch {
                result.failures.append(error.text)
            }
        }
        return result
    }

    /// Adds deletions, after the other changes.
    mutating func delete(_ pairs: [Etcd.KeyValue]) {
        changes += pairs.map {
            Change(key: [UInt8]($0.key), kind: .deleted, storedRevision: $0.modRevision)
        }
    }

    /// Reads the old and the new values of all changes.
    func difference(_ client: KVClient) async throws -> StateDifference {
        var items: [StateDifference.Item] = []
        for batch in Batches.of(changes, byteCount: \.byteCount) {
            let writes: [KeyWrite] = try batch.map { try write(for: $0) }
            let stored: [Data: Etcd.KeyValue] = try await client.pairs(of: writes.map(\.key))
            for write in writes {
                var new = Etcd.KeyValue()
                new.key = write.key
                new.value = write.value ?? Data()
                items.append(
                    StateDifference.Item(
                        key: write.key, old: stored[write.key], new: write.value == nil ? nil : new)
                )
            }
        }
        return StateDifference(
            items: items.sorted { $0.key.precedes($1.key) }, unknown: [])
    }

    /// Reads a change's value. A deletion applies only if the key is unchanged, because another
    /// client may have claimed it since.
    func write(for change: Change) throws(CommandFailure) -> KeyWrite {
        var write = KeyWrite(key: Data(change.key))
        if change.isDeletion { write.expectedRevision = change.storedRevision }
        write.value = try change.content?.read()
        return write
    }
}
