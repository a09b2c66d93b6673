import FoundationEssentials
import KVClient
import MartletChanges
import MartletJSONCoding
import MartletSettings

extension Printer {
    /// The difference between two states, key by key.
    func difference(_ difference: StateDifference) -> [UInt8] {
        guard format != .json else {
            return jsonLine(
                .object([
                    ("changes", .array(of: difference.items, json)),
                    (
                        "unknown",
                        .array(difference.unknown.map { JSON.base64($0) })
                    ),
                ]))
        }
        var text = TextBuilder()
        for item in difference.items {
            let key = cell(item.key)
            switch (item.old, item.new) {
            case (nil, _): text.line(Style.added("+ \(key)", on: 1))
            case (_, nil): text.line(Style.removed("- \(key)", on: 1))
            case (_?, _?): text.line(Style.changed("~ \(key)", on: 1))
            }
            appendDifference(
                of: item.key, from: item.old?.value, to: item.new?.value, indent: "    ", to: &text)
        }
        for key in difference.unknown {
            text.line("? \(cell(key))    the value is not retained")
        }
        return text.bytes
    }

    func json(_ item: StateDifference.Item) -> JSON {
        JSONObject {
            $0.add("key", .base64(item.key))
            if let old = item.old { $0.add("from", json(version: old)) }
            if let new = item.new { $0.add("to", json(version: new)) }
        }.json
    }

    /// The author of each key's last change.
    ///
    /// - Parameter beginning: changes before this revision may have been discarded.
    func blame(
        _ lines: [(pair: Etcd.KeyValue, note: Etcd.ChangeNote?)], since beginning: Int64
    ) -> [UInt8] {
        if format == .json {
            return jsonLine(
                .array(
                    lines.map { line in
                        JSONObject {
                            $0.add("key", .base64(line.pair.key))
                            $0.add("mod_revision", line.pair.modRevision)
                            if let note = line.note { $0.add("note", Self.json(note)) }
                        }.json
                    }))
        }
        let rows = lines.map { pair, note in
            [
                cell(pair.key), "\(pair.modRevision)",
                note.map { TimeText.text(UInt64(clamping: $0.time)) } ?? "",
                note.map(author)
                    ?? (pair.modRevision < beginning ? "unknown" : "an application"),
                cell(Data((note?.reason ?? "").utf8)),
            ]
        }
        if format == .table {
            var table = Table(["KEY", "REVISION", "TIME", "WHO", "REASON"])
            for row in rows { table.add(row) }
            return Array(table.text.utf8)
        }
        var aligned = AlignedLines()
        for row in rows { aligned.add(row) }
        return Array(aligned.text.utf8)
    }

    /// The pending confirmed commits and last wills, and the recent outcomes.
    func wills(_ wills: Etcd.WillsResponse, secondsLeft: [Int64: Int64]) -> [UInt8] {
        if format == .json {
            return jsonLine(
                .object([
                    ("pending", .array(wills.pending.map { Self.json($0, secondsLeft[$0.lease]) })),
                    ("ended", .array(wills.ended.map(Self.json))),
                ]))
        }
        var text = TextBuilder()
        for will in wills.pending {
            let left = secondsLeft[will.lease].map { "\($0) s left" } ?? "expired"
            var actions: [String] = []
            if will.keyCount > 0 {
                actions.append("reverts on expiry: " + keys(will.keys, will.keyCount))
            }
            if will.runsTxn { actions.append("runs a transaction on expiry") }
            text.line("\(LeaseText.hex(will.lease))  pending, \(left)  \(note(will.note))")
            text.line("  " + actions.joined(separator: "; "))
        }
        for will in wills.ended.reversed() {
            text.line("\(LeaseText.hex(will.lease))  \(outcome(will))  \(note(will.note))")
            if let skipped = skippedKeys(will) { text.line("  " + skipped) }
        }
        return text.bytes
    }

    /// Names the keys that a revert left as they were; nil if there are none.
    func skippedKeys(_ will: Etcd.EndedWill) -> String? {
        guard will.leftCount > 0 else { return nil }
        return "not reverted, because they were changed again: "
            + keys(will.leftKeys, will.leftCount)
    }

    private func keys(_ keys: [Data], _ count: Int64) -> String {
        let more = Int(count) - keys.count
        return keys.map(cell).joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
    }

    func outcome(_ will: Etcd.EndedWill) -> String {
        let time = TimeText.text(UInt64(clamping: will.time))
        switch will.outcome {
        case .cancelled: return "confirmed \(time)"
        case .failed: return "failed \(time): \(will.failure)"
        case .carriedOut where will.hadNoChanges: return "executed \(time)"
        case .carriedOut, .UNRECOGNIZED:
            return "reverted \(time), \(Words.count(Int(will.restoredCount), "key"))"
        }
    }

    private static func json(_ will: Etcd.PendingWill, _ secondsLeft: Int64?) -> JSON {
        JSONObject {
            $0.add("lease", .string(LeaseText.hex(will.lease)))
            $0.add("seconds_left", .integer(secondsLeft ?? 0))
            $0.add("note", json(will.note))
            $0.add("keys", .array(will.keys.map { JSON.base64($0) }))
            $0.add("key_count", .integer(will.keyCount))
        }.json
    }

    private static func json(_ will: Etcd.EndedWill) -> JSON {
        let outcome =
            switch will.outcome {
            case .cancelled: "confirmed"
            case .failed: "failed"
            case .carriedOut where will.hadNoChanges: "carried out"
            case .carriedOut, .UNRECOGNIZED: "taken back"
            }
        return JSONObject {
            $0.add("lease", .string(LeaseText.hex(will.lease)))
            $0.add("outcome", .string(outcome))
            $0.add("time", will.time)
            $0.add("note", json(will.note))
            $0.add("restored_count", .integer(will.restoredCount))
            $0.add("left_keys", .array(will.leftKeys.map { JSON.base64($0) }))
            $0.add("left_count", .integer(will.leftCount))
            if !will.failure.isEmpty { $0.add("failure", .string(will.failure)) }
        }.json
    }
}

extension Etcd.EndedWill {
    /// Whether it was a plain last will, with no changes to revert.
    fileprivate var hadNoChanges: Bool { restoredCount == 0 && leftCount == 0 }
}
