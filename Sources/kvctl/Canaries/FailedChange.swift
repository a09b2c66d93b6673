import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// One change that an instance or a subscriber has failed with, and the command that reverts it.
struct FailedChange {
    private let keys: [Data]
    private let authors: [String]
    private let undo: String
    /// Its last write.
    private let revision: Int64
    /// The change's keys that the application does not read.
    private var otherKeys: [Data] = []
    /// Those of them that have a third value by now, so that the undo would write nothing.
    private var conflicts: [Data] = []
    /// Whether an earlier change may be the only cause.
    private var isLater: Bool = false

    /// The whole change that some suspect writes under an application's prefixes belong to.
    init(
        _ writes: [KeyChanges.Transition], under prefixes: [Data], _ client: KVClient,
        _ globals: GlobalOptions, isRead: (Data) -> Bool
    ) async {
        let revision: Int64 = writes[writes.count - 1].pair.modRevision
        self.revision = revision
        // If this fails, the undo itself says that it is partial.
        let effects: [Etcd.ChangeRecord] =
            (try? await WholeChange(containing: revision, ChangeSession(client, globals)).effects)
            ?? []
        let others: [Etcd.ChangeRecord] = effects.filter { !isRead($0.kv.key) }
        keys = Set(writes.map(\.pair.key)).sorted { $0.precedes($1) }
        authors = Self.authors(of: writes, globals.printer)
        let scope: String = WholeChange.scope(
            of: keys + effects.map(\.kv.key), preferring: prefixes)
        undo = Undo.command(revision: revision, under: scope, Terminal(globals: globals))
        otherKeys = others.map(\.kv.key)
        for batch in Batches.of(others, byteCount: \.kv.value.count) {
            guard let now = try? await client.pairs(of: batch.map(\.kv.key)) else { break }
            conflicts += batch.filter {
                ![$0.oldValue, $0.newValue].contains(now[$0.kv.key]?.value)
            }.map(\.kv.key)
        }
    }

    /// The change that failed first comes first. Only those that have overwritten its keys precede it,
    /// because it cannot be reverted before them.
    static func inUndoOrder(_ oldestFirst: [FailedChange]) -> [FailedChange] {
        var ordered: [FailedChange] = []
        var waiting: [FailedChange] = oldestFirst
        var reverted: Set<Data> = []
        while !waiting.isEmpty {
            let isLater: Bool = !ordered.isEmpty
            for var change in removeFirstWithOverwrites(from: &waiting).reversed() {
                change.isLater = isLater
                change.conflicts.removeAll(where: reverted.contains)
                reverted.formUnion(change.otherKeys)
                ordered.append(change)
            }
        }
        return ordered
    }

    private static func removeFirstWithOverwrites(from changes: inout [FailedChange])
        -> [FailedChange]
    {
        var chain: [FailedChange] = []
        var rest: [FailedChange] = []
        var written: Set<Data> = []
        for change in changes {
            let all: [Data] = change.keys + change.otherKeys
            if chain.isEmpty || !written.isDisjoint(with: all) {
                chain.append(change)
                written.formUnion(all)
            } else {
                rest.append(change)
            }
        }
        changes = rest
        return chain
    }

    /// The staged values of a canary rollout. It has no authors if the caller may not read them.
    init(_ entry: StoredRollout, _ client: KVClient, _ globals: GlobalOptions) async {
        let name: String = String(rawBytes: entry.rollout.prefix).shellQuoted
        let first: Int64 = entry.values.map(\.modRevision).min() ?? entry.revision
        let staged: KeyChanges? = try? await KeyChanges.read(
            client, Rollout.valueRange(.prefix(entry.rollout.prefix)))
        revision = entry.values.map(\.modRevision).max() ?? entry.revision
        keys = entry.values.map(StoredRollout.stableKey)
        authors = Self.authors(
            of: staged?.changes.filter { $0.pair.modRevision >= first } ?? [], globals.printer)
        undo = globals.connection.suggestion("kvctl rollout abort \(name)")
    }

    private static func authors(of changes: [KeyChanges.Transition], _ printer: Printer) -> [String]
    {
        Set(changes.map { $0.note.map(printer.author) ?? "an application" }).sorted()
    }

    func lines(_ printer: Printer) -> [String] {
        func list(_ keys: [Data]) -> String { Words.list(keys.map(printer.cell)) }
        var lines: [String] = []
        if !keys.isEmpty {
            let origin: String = authors.isEmpty ? "" : ", by \(Words.list(authors))"
            let remark: String = isLater ? " (later; undo it only if the change stays stopped)" : ""
            lines.append("  changed: \(list(keys))\(origin)\(remark)")
        }
        lines.append("  to undo: \(undo)")
        if !otherKeys.isEmpty {
            lines.append("    that also reverts, outside this application: \(list(otherKeys))")
        }
        if !conflicts.isEmpty {
            lines.append(
                "    a later change of \(list(conflicts)) blocks it; write corrected values instead"
            )
        }
        return lines
    }

    var json: JSON {
        .object([
            ("keys", .array(keys.map { .base64([UInt8]($0)) })),
            ("authors", .array(authors.map { .string($0) })), ("undo", .string(undo)),
            ("revision", .integer(revision)),
            ("other_keys", .array(otherKeys.map { .base64([UInt8]($0)) })),
        ])
    }
}
