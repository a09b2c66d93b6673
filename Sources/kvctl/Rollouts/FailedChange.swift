import ClientCommand
import FoundationEssentials
import JSONCoding
import KVClient
import KVRollouts
import Settings

/// What a stopped change has written under one prefix. It is read with the operator's permissions,
/// and has no keys if those do not suffice.
struct FailedChange {
    private static let maxNames: Int = 5

    private var keys: [Data] = []
    private var authors: [String] = []
    private let undo: String
    /// Whether the prefix is known to have no write since, as when only staged values differ.
    private(set) var isEmpty: Bool = false

    /// A rolling change since the proven revision of a prefix.
    init(_ prefix: Data, since revision: Int64, _ client: KVClient, _ globals: GlobalOptions) async
    {
        let name: String = String(rawBytes: prefix).shellQuoted
        undo = globals.connection.suggestion("kvctl rollback \(name) --to \(revision)")
        await read(.prefix([UInt8](prefix)), since: revision, client, globals.printer)
    }

    /// The staged values of a canary rollout.
    init(_ entry: Rollouts.Entry, _ client: KVClient, _ globals: GlobalOptions) async {
        let name: String = String(rawBytes: entry.rollout.prefix).shellQuoted
        undo = globals.connection.suggestion("kvctl rollout abort \(name)")
        let first: Int64 = entry.values.map(\.modRevision).min() ?? entry.revision
        await read(
            Rollout.valueRange(.prefix(entry.rollout.prefix)), since: first - 1, client,
            globals.printer)
        keys = entry.values.map(Rollouts.stableKey)
    }

    private mutating func read(
        _ range: KeyRange, since revision: Int64, _ client: KVClient, _ printer: Printer
    ) async {
        guard let all = try? await KeyChanges.read(client, range) else { return }
        let changes: [KeyChanges.Change] = all.changes.filter { $0.pair.modRevision > revision }
        keys = Set(changes.map(\.pair.key)).sorted { $0.lexicographicallyPrecedes($1) }
        authors = Set(changes.map { $0.note.map(printer.author) ?? "an application" }).sorted()
        isEmpty = changes.isEmpty
    }

    func lines(_ printer: Printer) -> [String] {
        func list(_ names: [String]) -> String {
            names.prefix(Self.maxNames).joined(separator: ", ")
                + (names.count > Self.maxNames ? " and \(names.count - Self.maxNames) more" : "")
        }
        let changed: String =
            "  changed: \(list(keys.map(printer.cell)))"
            + (authors.isEmpty ? "" : ", by \(list(authors))")
        return (keys.isEmpty ? [] : [changed]) + ["  to undo: \(undo)"]
    }

    var json: JSON {
        .object([
            ("keys", .array(keys.map { .base64([UInt8]($0)) })),
            ("authors", .array(authors.map { .string($0) })), ("undo", .string(undo)),
        ])
    }
}
