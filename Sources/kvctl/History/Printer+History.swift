import EtcdWire
import FoundationEssentials
import KVClient
import MartletChanges
import MartletJSONCoding
import MartletSettings

extension Printer {
    /// - Parameter namesKeys: whether to print each change's key.
    func history(_ past: KeyChanges, namesKeys: Bool) -> [UInt8] {
        switch format {
        case .json:
            return jsonLine(
                JSONObject {
                    $0.add("revision", past.revision)
                    $0.add("compact_revision", past.compactedRevision)
                    $0.add("events", .array(of: past.changes, json))
                }.json)
        case .table:
            var table = Table(["REVISION", "KEY", "CHANGE", "TIME", "WHO", "REASON", "VALUE"])
            for change in past.changes {
                let note = change.note
                table.add([
                    "\(change.pair.modRevision)", cell(change.pair.key),
                    change.isDeletion ? "DELETE" : "PUT",
                    note.map { TimeText.text(UInt64(clamping: $0.time)) } ?? "",
                    note.map(author) ?? "", cell(Data((note?.reason ?? "").utf8)),
                    value(of: change),
                ])
            }
            return Array(table.text.utf8)
        case .simple:
            var text = TextBuilder()
            for changes in KeyChanges.commands(in: past.changes) {
                if changes.count > 1, let note = changes[0].note, note.hasIdentity {
                    appendCommand(changes, note, to: &text)
                    continue
                }
                for change in changes {
                    text.line(headline(of: change, namesKey: namesKeys))
                    if let note = change.note { text.line("  \(self.note(note))") }
                    appendDifference(of: change, to: &text)
                }
            }
            return text.bytes
        }
    }

    /// The keys of one command, under one author and reason.
    private func appendCommand(
        _ changes: [KeyChanges.Transition], _ note: Etcd.ChangeNote, to text: inout TextBuilder
    ) {
        let first: Int64 = changes[0].pair.modRevision
        let last: Int64 = changes[changes.count - 1].pair.modRevision
        text.line("\(StoredChange.name(of: first...last)): one change of \(changes.count) keys")
        text.line("  \(self.note(note))")
        for change in changes {
            text.line("  " + headline(of: change, namesKey: true))
            appendDifference(of: change, to: &text)
        }
    }

    private func headline(of change: KeyChanges.Transition, namesKey: Bool) -> String {
        "revision \(change.pair.modRevision) "
            + (change.isDeletion ? "DELETE" : "PUT version \(change.pair.version)")
            + (namesKey ? " \(cell(change.pair.key))" : "")
    }

    private func appendDifference(of change: KeyChanges.Transition, to text: inout TextBuilder) {
        if change.hasUnknownPast { text.line("  the previous value is not retained") }
        appendDifference(of: change.pair.key, from: change.before, to: change.after, to: &text)
    }

    private func json(_ change: KeyChanges.Transition) -> JSON {
        JSONObject {
            // The event type DELETE, as in the API.
            if change.isDeletion { $0.add("type", Int64(1)) }
            $0.add("kv", json(version: change.pair))
            if let note = change.note { $0.add("note", Self.json(note)) }
        }.json
    }

    static func json(_ note: Etcd.ChangeNote) -> JSON {
        JSONObject {
            $0.add("time", note.time)
            let origin = ChangeOrigin(text: note.address)
            for (name, text) in [
                ("user", note.user), ("address", origin.address),
                ("stated_author", origin.author ?? ""), ("reason", note.reason),
            ] where !text.isEmpty { $0.add(name, .string(text)) }
            if note.automatic { $0.add("automatic", .bool(true)) }
            guard note.hasIdentity else { return }
            $0.add("change", .string(String(note.identity.id)))
            if note.identity.reverts > 0 { $0.add("reverts", note.identity.reverts) }
        }.json
    }

    /// The time, author and reason, on one line.
    func note(_ note: Etcd.ChangeNote) -> String {
        let reason = note.reason.isEmpty ? "" : ": " + cell(Data(note.reason.utf8))
        return "\(TimeText.text(UInt64(clamping: note.time))) \(author(note))\(reason)"
    }

    /// The user. Without authentication, it is who the client says it is, or else its address.
    func author(_ note: Etcd.ChangeNote) -> String {
        let origin = ChangeOrigin(text: note.address)
        return cell(Data((note.user.isEmpty ? origin.author ?? origin.address : note.user).utf8))
    }

    private func value(of change: KeyChanges.Transition) -> String {
        switch disclosure.treatment(change.pair.key) {
        case .shown: block(change.pair.value)
        case .concealed: change.isDeletion ? "" : "(secret)"
        case .omitted: ""
        }
    }
}
