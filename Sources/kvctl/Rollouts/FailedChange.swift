import ClientCommand
import FoundationEssentials
import JSONCoding
import KVClient
import KVRollouts
import Settings

/// One change that an instance or a subscriber has failed with, and the command that reverts it.
struct FailedChange {
    private static let maxNames: Int = 5

    /// Its last one.
    let revision: Int64
    private let keys: [Data]
    private let authors: [String]
    private let undo: String

    /// A change that `undo --revision` reverts under this key or prefix.
    init(_ changes: [KeyChanges.Change], under scope: Data, _ globals: GlobalOptions) {
        revision = changes[changes.count - 1].pair.modRevision
        keys = changes.map(\.pair.key).sorted { $0.lexicographicallyPrecedes($1) }
        authors = Self.authors(of: changes, globals.printer)
        undo = UndoCommand.advice(revision: revision, under: String(rawBytes: scope), globals)
    }

    /// The staged values of a canary rollout. It has no authors if the caller may not read them.
    init(_ entry: Rollouts.Entry, _ client: KVClient, _ globals: GlobalOptions) async {
        let name: String = String(rawBytes: entry.rollout.prefix).shellQuoted
        let first: Int64 = entry.values.map(\.modRevision).min() ?? entry.revision
        let staged: KeyChanges? = try? await KeyChanges.read(
            client, Rollout.valueRange(.prefix(entry.rollout.prefix)))
        revision = entry.revision
        keys = entry.values.map(Rollouts.stableKey)
        authors = Self.authors(
            of: staged?.changes.filter { $0.pair.modRevision >= first } ?? [], globals.printer)
        undo = globals.connection.suggestion("kvctl rollout abort \(name)")
    }

    private static func authors(of changes: [KeyChanges.Change], _ printer: Printer) -> [String] {
        Set(changes.map { $0.note.map(printer.author) ?? "an application" }).sorted()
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
