/// Converts arguments into the form that the parser accepts. As in etcdctl, global flags can
/// precede the command, and boolean flags can be written `--prefix=true`.
enum ArgumentRewriting {
    static let globalsWithValue: Set<String> = [
        "--endpoints", "--dial-timeout", "--command-timeout", "--write-out", "-w",
        "--cacert", "--cert", "--key",
        "--user", "--password", "--profile",
    ]
    private static let globalFlags: Set<String> = ["--hex", "--insecure-skip-tls-verify"]
    /// The boolean flags. Only these are rewritten, because `--put=ready=true` has a real value.
    private static let flags: Set<String> = [
        "--hex", "--prefix", "--from-key", "--keys-only", "--count-only", "--print-value-only",
        "--raw", "--prev-kv", "--ignore-value", "--ignore-lease", "--interactive", "--dry-run",
        "--progress-notify", "--initial", "--physical", "--keys", "--once", "--cluster",
        "--skip-hash-check", "--mark-compacted", "--without-users", "--summary", "--watch",
        "--insecure-skip-tls-verify",
        "--no-password", "--detail", "--atomic", "--prune", "--wait", "--require-applied",
        "--diff", "--exit-code", "--print-id-only",
    ]

    static func rewrite(_ arguments: [String]) -> [String] {
        let end = arguments.firstIndex(of: "--") ?? arguments.endIndex
        let own = plainFlags(Array(arguments[..<end]))
        var moved: [String] = []
        var position = 0
        while position < own.count {
            let argument = own[position]
            let name = String(argument.prefix { $0 != "=" })
            let hasAttachedValue: Bool = globalsWithValue.contains(name) && name != argument
            if globalFlags.contains(argument) || hasAttachedValue {
                moved.append(argument)
                position += 1
            } else if globalsWithValue.contains(argument), position + 1 < own.count {
                moved += own[position...position + 1]
                position += 2
            } else {
                break
            }
        }
        // The parser allows only one list of operands, and drops the first `--`. `run` has two
        // lists, so it gets a second one as their boundary.
        if own.dropFirst(position).first == "run", end < arguments.endIndex { moved.append("--") }
        return Array(own[position...]) + moved + Array(arguments[end...])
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

    /// `--flag=true` becomes `--flag`, `--flag=false` is dropped, and `-w=json` and `-wjson` become
    /// `-w json`.
    private static func plainFlags(_ arguments: [String]) -> [String] {
        var plain: [String] = []
        for argument in arguments {
            let parts = argument.split(separator: "=", maxSplits: 1)
            let isFlag = parts.count == 2 && flags.contains(String(parts[0]))
            if isFlag, ["true", "1"].contains(parts[1].lowercased()) {
                plain.append(String(parts[0]))
            } else if isFlag, ["false", "0"].contains(parts[1].lowercased()) {
                continue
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
