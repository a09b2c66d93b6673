/// Converts arguments into the form that the parser accepts. As in etcdctl, global flags can
/// precede the command or the subcommand, and boolean flags can be written `--prefix=true`.
enum ArgumentRewriting {
    static let globalsWithValue: Set<String> = [
        "--endpoints", "--dial-timeout", "--command-timeout", "--write-out", "-w",
        "--cacert", "--cert", "--key",
        "--user", "--password", "--profile",
    ]
    private static let globalFlags: Set<String> = ["--hex", "--insecure-skip-tls-verify"]
    /// The flags that `endpoint` takes for all of its subcommands.
    private static let groupFlags: Set<String> = ["--cluster"]
    /// The boolean flags. Only these are rewritten, because `--put=ready=true` has a real value. A
    /// test compares the list with the parser's.
    static let flags: Set<String> = [
        "--all", "--allow-empty", "--allow-fenced", "--atomic", "--cluster", "--compact",
        "--continue-on-failure", "--count-only", "--detail", "--diff", "--dry-run", "--exact",
        "--exit-code", "--expand", "--explain", "--fence", "--force", "--forget-all", "--from-key",
        "--hex",
        "--ignore-alarms", "--ignore-lease", "--ignore-value", "--include-vcs", "--initial",
        "--insecure-skip-tls-verify", "--interactive", "--keys", "--keys-only", "--learner",
        "--listen", "--mark-compacted", "--no-atomic", "--no-compact", "--no-fence",
        "--no-initial", "--no-password",
        "--no-require-applied", "--no-require-quorum", "--no-variables", "--no-wait-for-majority",
        "--once", "--overwrite", "--physical", "--prefix",
        "--prev-kv",
        "--print-id-only", "--print-value-only", "--progress-notify", "--prune", "--range", "--raw",
        "--report-stderr", "--require-applied", "--require-quorum", "--reset", "--revert",
        "--secret",
        "--show-values",
        "--skip-hash-check", "--skip-unready", "--stop", "--summary", "--wait",
        "--wait-for-majority", "--watch", "--with-password", "--without-users", "--yes", "--zones",
    ]
    /// The flags whose absence does not mean false, and which therefore have an opposite.
    private static let invertibleFlags: Set<String> = [
        "--atomic", "--compact", "--fence", "--initial", "--require-applied", "--require-quorum",
        "--wait-for-majority",
    ]

    static func rewrite(_ arguments: [String]) -> [String] {
        let end = arguments.firstIndex(of: "--") ?? arguments.endIndex
        var rest = plainFlags(Array(arguments[..<end]))[...]
        var moved = takeLeadingFlags(from: &rest)
        let command = rest.popFirst()
        moved += takeLeadingFlags(from: &rest)
        // The parser allows only one list of operands, and drops the first `--`. `run` has two
        // lists, so it gets a second one as their boundary.
        if command == "run", end < arguments.endIndex { moved.append("--") }
        return [command].compactMap(\.self) + rest + moved + arguments[end...]
    }

    /// Removes the flags that may precede a command or a subcommand, with their values.
    private static func takeLeadingFlags(from rest: inout ArraySlice<String>) -> [String] {
        var taken: [String] = []
        while let argument = rest.first {
            let name = String(argument.prefix { $0 != "=" })
            let count = globalsWithValue.contains(argument) ? 2 : 1
            guard
                globalsWithValue.contains(name) || globalFlags.union(groupFlags).contains(argument),
                count <= rest.count
            else { break }
            taken += rest.prefix(count)
            rest.removeFirst(count)
        }
        return taken
    }

    /// The global flags among the arguments, with their values.
    static func globals(in arguments: [String]) -> [String] {
        var rest: ArraySlice<String> = plainFlags(Array(arguments.prefix { $0 != "--" }))[...]
        var found: [String] = []
        while let argument = rest.popFirst() {
            let name = String(argument.prefix { $0 != "=" })
            guard globalFlags.contains(name) || globalsWithValue.contains(name) else { continue }
            found.append(argument)
            if globalsWithValue.contains(argument), let value = rest.popFirst() {
                found.append(value)
            }
        }
        return found
    }

    /// `--flag=true` becomes `--flag`, `--flag=false` is dropped or inverted, and `-w=json` and `-wjson` become
    /// `-w json`.
    private static func plainFlags(_ arguments: [String]) -> [String] {
        var plain: [String] = []
        for argument in arguments {
            let parts = argument.split(separator: "=", maxSplits: 1)
            let isFlag = parts.count == 2 && flags.contains(String(parts[0]))
            if isFlag, ["true", "1"].contains(parts[1].lowercased()) {
                plain.append(String(parts[0]))
            } else if isFlag, ["false", "0"].contains(parts[1].lowercased()) {
                if invertibleFlags.contains(String(parts[0])) {
                    plain.append("--no-" + parts[0].dropFirst(2))
                }
            } else if argument.hasPrefix("-w"), argument.count > 2 {
                let value = argument.dropFirst(2)
                plain += ["-w", String(value.hasPrefix("=") ? value.dropFirst() : value)]
            } else {
                plain.append(argument)
            }
        }
        return plain
    }
}
