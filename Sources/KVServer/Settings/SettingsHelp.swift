/// The output of `kvserver --help`, and the parts that the man page shares with it.
enum SettingsHelp {
    static let summary =
        "A member of a Martlet cluster, a key-value store with the etcd v3 API."

    static let usage = [
        ("kvserver [FLAGS]", "serve until SIGTERM or SIGINT"),
        ("kvserver check [FLAGS]", "validate the settings and the data directory"),
        ("kvserver --version", ""),
        ("kvserver --generate-completion-script bash|zsh|fish", ""),
    ]

    static let withoutFlags = """
        Without flags, kvserver runs a single development member on localhost:2379, with data in \
        ./default.martlet.
        """

    static let examples = """
        kvserver
        kvserver --config-file /etc/martlet/martlet.yaml
        kvserver --name n1 --data-dir /var/lib/martlet \\
          --listen-client-urls http://10.0.0.1:2379 \\
          --listen-peer-urls http://10.0.0.1:2380 \\
          --initial-cluster n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380
        """

    static let variables = """
        As in etcd, each flag has an environment variable. --data-dir overrides MARTLET_DATA_DIR, \
        which overrides ETCD_DATA_DIR. With a configuration file, flags and variables are ignored.
        """

    static let others = """
        Other etcd flags are ignored with a log message where that is safe, and rejected \
        otherwise. docs/reference/settings.md lists them all.
        """

    static let exitCodes = [
        (0, "after SIGTERM or SIGINT, or when the member was removed from the cluster"),
        (1, "a failure that a restart may fix, or `check` found a problem"),
        (64, "a setting is invalid"),
        (65, "the data directory is corrupt or belongs to another member"),
    ]

    static var text: String {
        var lines = ["OVERVIEW: \(summary)", ""] + wrapped(withoutFlags, indent: 0) + [""]
        for (position, (form, meaning)) in usage.enumerated() {
            let head = (position == 0 ? "USAGE: " : "       ") + form
            lines.append(meaning.isEmpty ? head : padded(head, to: 32) + meaning)
        }
        lines += ["", "EXAMPLES"] + examples.split(separator: "\n").map { "  \($0)" }
        for section in Flag.Section.allCases {
            let flags = FlagTable.all.filter { $0.section == section && $0.isSupported }
            guard !flags.isEmpty else { continue }
            lines += ["", section.rawValue.uppercased()]
            for flag in flags {
                let usual = flag.defaultValue.isEmpty ? "" : "  (default: \(flag.defaultValue))"
                lines.append("  --\(flag.name) \(flag.placeholder)\(usual)")
                lines += wrapped(flag.explanation, indent: 6)
            }
        }
        lines += ["", "OTHER FLAGS"] + wrapped(others, indent: 2)
        lines += ["", "VARIABLES"] + wrapped(variables, indent: 2) + ["", "EXIT CODES"]
        lines += exitCodes.map { "  " + padded("\($0)", to: 4) + $1 }
        return lines.joined(separator: "\n")
    }

    private static func padded(_ text: String, to width: Int) -> String {
        text + String(repeating: " ", count: max(1, width - text.count))
    }

    /// Wraps text at 80 columns.
    static func wrapped(_ text: String, indent: Int) -> [String] {
        let margin = String(repeating: " ", count: indent)
        var lines: [String] = []
        var line = margin
        for word in text.split(separator: " ") {
            if line.count > indent, line.count + 1 + word.count > 80 {
                lines.append(line)
                line = margin
            }
            line += (line.count > indent ? " " : "") + word
        }
        return lines + [line]
    }
}

extension Flag {
    /// The flag's help text, or the reason why it is ignored or rejected.
    var explanation: String {
        switch effect {
        case .supported(let meaning): meaning
        case .none(let reason), .rejected(let reason, remedy: _): reason
        }
    }

    /// The placeholder for the flag's value in help texts.
    var placeholder: String {
        switch kind {
        case .text where name.hasSuffix("file"): "FILE"
        case .text where name.hasSuffix("dir"): "DIRECTORY"
        case .text: "TEXT"
        case .choice(let words): words.joined(separator: "|")
        case .number: "NUMBER"
        case .duration: "TIME"
        case .toggle: "true|false"
        case .list: name.hasSuffix("urls") ? "URL,…" : "VALUE,…"
        }
    }
}
