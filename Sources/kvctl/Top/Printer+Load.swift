import EtcdWire
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension Printer {
    private static let loadHeader: [String] = [
        "MEMBER", "ADDRESS", "USER", "CONNS", "REQ/S", "IN/S", "OUT/S", "WATCHES", "LEASES",
        "MEMORY",
    ]
    /// A longer name would push the numbers off the screen.
    private static let maxUserCharacters: Int = 32

    func load(_ load: ClusterLoad) -> [UInt8] {
        guard format == .json else { return TerminalLines.bytes(loadLines(load)) }
        return jsonLine(
            .object([
                ("members", .array(load.members.map(Self.json(member:)))),
                ("clients", .array(load.rows.map(Self.json(row:)))),
                ("omitted_clients", .integer(Int64(load.omittedCount))),
            ]))
    }

    /// Returns as many rows as fit on the screen, as escaped lines.
    func loadScreen(_ load: ClusterLoad, height: Int, width: Int) -> [String] {
        var shown: ClusterLoad = load
        shown.keepRows(height)
        let excess: Int = loadLines(shown).count - height
        // The first omission adds the line that reports it.
        if excess > 0 {
            shown.keepRows(shown.rows.count - excess - (shown.omittedCount == 0 ? 1 : 0))
        }
        return loadLines(shown).prefix(height).map { String($0.prefix(width)) }
    }

    private func loadLines(_ load: ClusterLoad) -> [String] {
        var summary = AlignedLines()
        for member in load.members { summary.add([member.name, Self.state(of: member)]) }
        var table = Table(Self.loadHeader)
        var aligned = AlignedLines()
        aligned.add(Self.loadHeader)
        for cells in load.rows.map(Self.cells(of:)) {
            if format == .table { table.add(cells) } else { aligned.add(cells) }
        }
        let text: String = summary.text + "\n" + (format == .table ? table.text : aligned.text)
        let omitted: [String] =
            load.omittedCount == 0 ? [] : [Words.count(load.omittedCount, "more row")]
        return Array(TerminalLines.split(text).dropLast()) + omitted
    }

    private static func state(of member: ClusterLoad.Member) -> String {
        var parts: [String] = []
        if let (used, limit) = member.budget {
            let percent: String = whole(100 * Double(used) / Double(max(limit, 1)))
            let amounts: String =
                "\(size(Int64(clamping: used))) of \(size(Int64(clamping: limit)))"
            parts.append("client memory \(amounts) (\(percent)%)")
        }
        if member.isDiskStalled { parts.append("its disk has stalled") }
        if let problem = member.problem { parts.append(problem) }
        return parts.joined(separator: "; ")
    }

    private static func cells(of row: ClusterLoad.Row) -> [String] {
        let usage: MemberDetails.ClientUsage = row.usage
        var user: String = usage.user.isEmpty ? "-" : TerminalLines.escaped(usage.user)
        if user.count > maxUserCharacters { user = user.prefix(maxUserCharacters - 1) + "…" }
        let rates: [String] =
            row.rates.map { [whole($0.requests), amount($0.receivedBytes), amount($0.sentBytes)] }
            ?? ["-", "-", "-"]
        let client: [String] = [
            TerminalLines.escaped(row.member),
            usage.address.isEmpty ? "(others)" : TerminalLines.escaped(usage.address), user,
            "\(usage.connections)",
        ]
        let held: [String] = [
            "\(usage.watches)", "\(usage.leases)", size(Int64(clamping: usage.memoryBytes)),
        ]
        return client + rates + held
    }

    private static func whole(_ value: Double) -> String {
        "\(Int64(exactly: value.rounded()) ?? .max)"
    }

    private static func amount(_ bytes: Double) -> String {
        size(Int64(exactly: bytes.rounded()) ?? .max)
    }

    private static func json(member: ClusterLoad.Member) -> JSON {
        JSONObject {
            $0.add("name", .string(member.name))
            if let id = member.id { $0.add("member_id", .unsigned(id)) }
            if let (used, limit) = member.budget {
                $0.add("client_memory_bytes", .unsigned(used))
                $0.add("client_memory_limit_bytes", .unsigned(limit))
                $0.add("disk_stalled", .bool(member.isDiskStalled))
            }
            if let problem = member.problem { $0.add("error", .string(problem)) }
        }.json
    }

    private static func json(row: ClusterLoad.Row) -> JSON {
        func rate(_ value: Double?) -> JSON {
            value.map { .number(($0 * 100).rounded() / 100) } ?? .null
        }
        let usage: MemberDetails.ClientUsage = row.usage
        return .object([
            ("member", .string(row.member)), ("address", .string(usage.address)),
            ("user", .string(usage.user)), ("connections", .unsigned(usage.connections)),
            ("requests", .unsigned(usage.requests)),
            ("received_bytes", .unsigned(usage.receivedBytes)),
            ("sent_bytes", .unsigned(usage.sentBytes)),
            ("requests_per_second", rate(row.rates?.requests)),
            ("received_bytes_per_second", rate(row.rates?.receivedBytes)),
            ("sent_bytes_per_second", rate(row.rates?.sentBytes)),
            ("watches", .unsigned(usage.watches)), ("leases", .unsigned(usage.leases)),
            ("memory_bytes", .unsigned(usage.memoryBytes)),
        ])
    }
}
