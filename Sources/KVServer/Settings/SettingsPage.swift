/// Generates the Markdown tables of docs/reference/settings.md.
enum SettingsPage {
    static var text: String {
        var lines = ["## Supported settings", ""]
        for section in Flag.Section.allCases {
            let flags = FlagTable.all.filter { $0.section == section && $0.isSupported }
            guard !flags.isEmpty else { continue }
            lines += [
                "### \(section.rawValue)", "", "| Setting | Default | Description |",
                "|---|---|---|",
            ]
            lines += flags.map { flag in
                let usual = flag.defaultValue.isEmpty ? "" : "`\(flag.defaultValue)`"
                return "| \(names(flag)) | \(usual) | \(cell(flag.explanation)) |"
            }
            lines.append("")
        }
        lines += [
            "## Ignored settings", "",
            "These etcd settings have no effect. A non-default value is logged once, with the reason.",
            "",
            "| Setting | Reason |", "|---|---|",
        ]
        lines += grouped { if case .none = $0.effect { true } else { false } }
        lines += [
            "", "## Rejected settings", "",
            "Ignoring these settings would silently drop a protection or feature, so they are "
                + "errors. Empty values, `false` and etcd's defaults are accepted.", "",
            "| Setting | Reason |", "|---|---|",
        ]
        lines += grouped { if case .rejected = $0.effect { true } else { false } }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Returns a flag's names, omitting the former name that only adds `experimental-`.
    private static func names(_ flag: Flag) -> String {
        let older = flag.olderNames.filter { $0 != "experimental-\(flag.name)" }
        return ([flag.name] + older).map { "`\($0)`" }.joined(separator: ", ")
    }

    private static func cell(_ text: String) -> String { text.replacing("|", with: "\\|") }

    /// Returns one table row per reason, in order of first appearance.
    private static func grouped(_ isWanted: (Flag) -> Bool) -> [String] {
        var rows: [(reason: String, names: [String])] = []
        for flag in FlagTable.all where isWanted(flag) {
            if let row = rows.firstIndex(where: { $0.reason == flag.explanation }) {
                rows[row].names.append(names(flag))
            } else {
                rows.append((flag.explanation, [names(flag)]))
            }
        }
        return rows.map { "| \($0.names.joined(separator: ", ")) | \(cell($0.reason)) |" }
    }
}
