import MartletJSONCoding

extension Printer {
    func findings(_ findings: [Finding]) -> [UInt8] {
        switch format {
        case .json:
            return jsonLine(
                .object([
                    ("healthy", .bool(!findings.contains { $0.verdict == .wrong })),
                    ("findings", .array(findings.map(Self.json))),
                ]))
        case .table:
            var table = Table(["CHECK", "RESULT", "MEMBER", "FINDING", "REMEDY"])
            for finding in findings {
                table.add([
                    finding.check.rawValue, finding.verdict.rawValue, finding.member, finding.text,
                    finding.remedies.map(Self.text).joined(separator: "\n"),
                ])
            }
            return Array(table.text.utf8)
        case .simple:
            var text = TextBuilder()
            for finding in findings {
                let check: String = Self.padded(finding.check.rawValue, 8)
                let member = finding.member.isEmpty ? "" : finding.member + ": "
                text.line(
                    Self.mark(finding.verdict) + Style.plain("  \(check)  \(member)\(finding.text)")
                )
                for remedy in finding.remedies {
                    text.line(Self.padded("", 19) + Self.text(remedy))
                }
            }
            return text.bytes
        }
    }

    private static func mark(_ verdict: Finding.Verdict) -> [UInt8] {
        switch verdict {
        case .ok: Style.added("ok     ", on: 1)
        case .wrong: Style.removed("WRONG  ", on: 1)
        case .warning: Style.changed("warning", on: 1)
        case .unknown: Style.changed("unknown", on: 1)
        }
    }

    private static func padded(_ text: String, _ width: Int) -> String {
        text + String(repeating: " ", count: max(width - text.count, 0))
    }

    private static func text(_ remedy: Remedy) -> String {
        let place = remedy.host.map { "on \($0): " } ?? ""
        return "→ \(place)\(remedy.command)"
            + (remedy.condition.isEmpty ? "" : "    (\(remedy.condition))")
    }

    private static func json(_ finding: Finding) -> JSON {
        JSONObject {
            $0.add("check", .string(finding.check.rawValue))
            $0.add("result", .string(finding.verdict.rawValue))
            if !finding.member.isEmpty { $0.add("member", .string(finding.member)) }
            $0.add("text", .string(finding.text))
            guard !finding.remedies.isEmpty else { return }
            $0.add(
                "remedies",
                .array(
                    finding.remedies.map { remedy in
                        JSONObject {
                            if let host = remedy.host { $0.add("host", .string(host)) }
                            $0.add("command", .string(remedy.command))
                            if !remedy.condition.isEmpty {
                                $0.add("if", .string(remedy.condition))
                            }
                        }.json
                    }))
        }.json
    }
}
