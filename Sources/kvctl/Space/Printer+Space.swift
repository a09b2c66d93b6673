import FoundationEssentials
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// The largest prefixes.
struct PrefixReport {
    let total: PrefixSizes.Entry
    let entries: [PrefixSizes.Entry]
    /// The keys outside all listed prefixes.
    let rest: PrefixSizes.Entry
    let revision: Int64
}

/// A command that frees space, and the number of bytes that it frees.
struct SpaceRemedy {
    let command: String
    let byteCount: Int64

    /// Lists a compaction first, because it deletes no live data, and then deletions by size.
    ///
    /// - Parameter complete: adds the connection flags; see `ConnectionOptions.suggestion`.
    static func all(
        _ report: SpaceReport, _ prefixes: PrefixReport?, _ complete: (String) -> String
    ) -> [SpaceRemedy] {
        var remedies: [SpaceRemedy] = []
        if let history = report.historyBytes, history > 0 {
            remedies.append(
                SpaceRemedy(
                    command: complete("kvctl compaction \(report.revision)"), byteCount: history))
        }
        let entries = prefixes?.entries ?? []
        for entry in entries {
            // Do not suggest deleting a whole directory if a part of it is listed.
            let isOuter = entries.contains { $0 != entry && $0.name.starts(with: entry.name) }
            if isOuter, entry.isDirectory { continue }
            let name = String(rawBytes: entry.name).shellQuoted
            let flag = entry.isDirectory ? "--prefix " : ""
            remedies.append(
                SpaceRemedy(
                    command: complete("kvctl del \(flag)\(name)"), byteCount: entry.byteCount))
        }
        return remedies
    }
}

extension Printer {
    func space(
        _ report: SpaceReport, _ prefixes: PrefixReport?, _ remedies: [SpaceRemedy]
    ) -> [UInt8] {
        switch format {
        case .json: return jsonLine(json(report, prefixes, remedies))
        case .table:
            var table = Table(["ITEM", "SIZE", "OF QUOTA", "KEYS"])
            for row in rows(report) + rows(prefixes, of: report) { table.add(row) }
            return Array((table.text + advice(report, remedies)).utf8)
        case .simple:
            var text = Self.columns(rows(report).map { Array($0[..<3]) })
            if let prefixes {
                text += "\nkeys by prefix, at revision \(prefixes.revision)\n"
                text += Self.columns(rows(prefixes, of: report))
            }
            return Array((text + advice(report, remedies)).utf8)
        }
    }

    private func rows(_ report: SpaceReport) -> [[String]] {
        func row(_ name: String, _ bytes: Int64?) -> [String] {
            guard let bytes else { return [name, "unknown", "", ""] }
            return [name, Self.size(bytes), report.percent(bytes).map { "\($0)%" } ?? "", ""]
        }
        return [
            [
                "quota",
                report.quotaBytes.map(Self.size) ?? (report.isQuotaKnown ? "none" : "unknown"), "",
                "",
            ],
            row("in use", report.usedBytes), row("  keys", report.keyBytes),
            row("  history", report.historyBytes), row("  leases", report.leaseBytes),
        ]
            + (report.changeHistoryBytes.map { [row("change history (outside the quota)", $0)] }
                ?? [])
    }

    private func rows(_ prefixes: PrefixReport?, of report: SpaceReport) -> [[String]] {
        guard let prefixes else { return [] }
        func row(_ name: String, _ entry: PrefixSizes.Entry) -> [String] {
            let percent = report.percent(entry.byteCount).map { "\($0)%" } ?? ""
            return [name, Self.size(entry.byteCount), percent, "\(entry.keyCount)"]
        }
        var rows = prefixes.entries.map { row(cell(Data($0.name)), $0) }
        if prefixes.rest.keyCount > 0 || rows.isEmpty {
            rows.append(row(prefixes.entries.isEmpty ? "all keys" : "all others", prefixes.rest))
        }
        return rows
    }

    /// Left-aligns the first column, and right-aligns the numbers.
    private static func columns(_ rows: [[String]]) -> String {
        let widths = (rows.first ?? []).indices.map { column in
            rows.map { $0[column].count }.max() ?? 0
        }
        return rows.map { row in
            var line = ""
            for (column, cell) in row.enumerated() {
                let space = String(repeating: " ", count: widths[column] - cell.count)
                line += column == 0 ? cell + space : "  " + space + cell
            }
            while line.last == " " { line.removeLast() }
            return line + "\n"
        }.joined()
    }

    /// The remedies if the quota is nearly full; otherwise empty.
    private func advice(_ report: SpaceReport, _ remedies: [SpaceRemedy]) -> String {
        guard report.isNearlyFull else { return "" }
        var text =
            "\nThe quota is nearly full. These commands free space, if the data is no longer needed:\n"
        text += Self.columns(remedies.map { ["  " + $0.command, Self.size($0.byteCount)] })
        text +=
            report.isMartlet
            ? """
            `kvctl del --dry-run` counts the keys without deleting them. Deleted values stay in the
            revision history, which is compacted automatically when space is short. To raise the
            quota, restart all members with a larger --quota-backend-bytes, or without that flag
            with more memory.

            """
            : """
            etcd frees the space of deleted keys only after `kvctl compaction REVISION` and then
            `etcdctl defrag --cluster`.

            """
        return text
    }

    private func json(
        _ report: SpaceReport, _ prefixes: PrefixReport?, _ remedies: [SpaceRemedy]
    ) -> JSON {
        func json(_ entry: PrefixSizes.Entry) -> JSON {
            JSONObject {
                Self.addText(entry.isDirectory ? "prefix" : "key", entry.name, to: &$0)
                $0.add("bytes", .integer(entry.byteCount))
                $0.add("keys", .integer(entry.keyCount))
            }.json
        }
        return JSONObject {
            for (name, bytes) in [
                ("quota", report.quotaBytes), ("inUse", report.usedBytes),
                ("keys", report.keyBytes),
                ("history", report.historyBytes), ("leases", report.leaseBytes),
                ("kept", report.changeHistoryBytes),
            ] {
                $0.add(name, bytes.map(JSON.integer) ?? .null)
            }
            $0.add("revision", .integer(report.revision))
            $0.add("nearlyFull", .bool(report.isNearlyFull))
            if let prefixes {
                $0.add("prefixes", .array(prefixes.entries.map(json)))
                $0.add("others", json(prefixes.rest))
            }
            $0.add(
                "remedies",
                .array(
                    remedies.map {
                        .object([
                            ("command", .string($0.command)), ("frees", .integer($0.byteCount)),
                        ])
                    }))
        }.json
    }
}
