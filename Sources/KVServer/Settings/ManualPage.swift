import MartletRelease

/// Generates the man page kvserver(8).
enum ManualPage {
    static var text: String {
        var lines = [
            #".TH KVSERVER 8 "" "Martlet \#(Release.version)" "Martlet""#, ".SH NAME",
            #"kvserver \- a member of a replicated key-value store with the etcd v3 API"#,
            ".SH SYNOPSIS",
        ]
        for (form, _) in SettingsHelp.usage { lines += [escaped(form), ".br"] }
        lines += [".SH DESCRIPTION", escaped(SettingsHelp.withoutFlags), ".PP"]
        lines += [
            ".B kvserver check",
            "validates the settings, host names and data directory without changing anything.",
        ]
        for section in Flag.Section.allCases {
            let flags = FlagTable.all.filter { $0.section == section && $0.isSupported }
            guard !flags.isEmpty else { continue }
            lines.append(".SH \(section.rawValue.uppercased()) FLAGS")
            for flag in flags {
                let usual = flag.defaultValue.isEmpty ? "" : " Default: \(flag.defaultValue)."
                lines += [
                    ".TP", #"\fB\-\-\#(escaped(flag.name))\fR=\fI\#(escaped(flag.placeholder))\fR"#,
                    escaped(flag.explanation + usual),
                ]
            }
        }
        lines += [".SH OTHER FLAGS", escaped(SettingsHelp.others)]
        lines += [".SH ENVIRONMENT", escaped(SettingsHelp.variables), ".SH EXIT STATUS"]
        for (code, meaning) in SettingsHelp.exitCodes {
            lines += [".TP", "\(code)", escaped(meaning)]
        }
        lines += [".SH EXAMPLES", ".nf"]
        lines += SettingsHelp.examples.split(separator: "\n").map { escaped(String($0)) }
        lines += [".fi", ".SH SEE ALSO", ".BR kvctl (1)"]
        return lines.joined(separator: "\n") + "\n"
    }

    /// Escapes text so that troff does not interpret it.
    private static func escaped(_ text: String) -> String {
        let plain = text.replacing("\\", with: "\\e").replacing("-", with: "\\-")
            .replacing("…", with: "...")
        return plain.hasPrefix(".") || plain.hasPrefix("'") ? "\\&" + plain : plain
    }
}
