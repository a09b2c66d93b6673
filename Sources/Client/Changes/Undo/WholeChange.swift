import EtcdWire
import FoundationEssentials
import KVClient
import MartletSettings

/// All keys of a change, under any prefix. Reverting only some of them can produce a configuration
/// that no program has ever run with.
package struct WholeChange {
    /// One for each key that an undo would consider, sorted by key.
    package let effects: [Etcd.ChangeRecord]
    /// Describes the further keys that the change may have; nil if it has none.
    let unknownKeys: String?

    package init(containing revision: Int64, _ session: ChangeSession) async throws {
        let reader = ChangeReader(
            session: session, subtree: Subtree(text: ""), acceptsRemains: false)
        let change: StoredChange? = try await reader.knownChange(containing: revision)
        effects = (change?.effects ?? []).filter {
            !$0.keptValue && !$0.kv.key.starts(with: ReservedKeys.rollouts)
        }
        if try await !reader.mayReadSubtree() {
            unknownKeys = "keys that you may not read"
        } else if change?.note == nil, try await !session.store.hasChangeHistory() {
            unknownKeys = "other batches of that command, because this server does not record them"
        } else if let note = change?.note, !note.automatic, !note.hasIdentity {
            unknownKeys = "other batches of that command, because its record does not identify them"
        } else {
            unknownKeys = change == nil ? "keys that the history no longer shows" : nil
        }
    }

    /// The argument of an undo that covers all of these keys: one of `prefixes`, or else their common
    /// directory. It is empty if they have none; the revision alone then selects them.
    package static func scope(of keys: [Data], preferring prefixes: [Data] = []) -> String {
        let first: Data = keys.first ?? Data()
        let directories: [Data] = first.indices.reversed()
            .filter { first[$0] == DirectoryPrefix.slash }.map { first[...$0] }
        let scope: Data? = (prefixes + directories).first { prefix in
            keys.allSatisfy { $0.starts(with: prefix) }
        }
        return String(rawBytes: scope ?? Data())
    }
}

extension KeyStore {
    /// Servers other than Martlet have none.
    func hasChangeHistory() async throws(KVClientError) -> Bool {
        do throws(KVClientError) {
            _ = try await changes(.with { ($0.limit, $0.keysOnly) = (1, true) })
            return true
        } catch {
            guard error.kind == .refused(.unimplemented) else { throw error }
            return false
        }
    }
}
