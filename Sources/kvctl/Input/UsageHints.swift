import MartletClientCommand

/// Adds the right form to the usage errors of commands that users of other tools tend to guess wrong.
enum UsageHints {
    private static let forms: [[String]: String] = [
        ["put"]: "Example: kvctl put KEY 'the value' [--ttl 30s]",
        ["lease", "grant"]: "Example: kvctl lease grant 30s",
        ["lease", "timetolive"]:
            "For the leases with their keys and times: kvctl lease list -w table",
        ["lock"]: "Example: kvctl lock NAME -- COMMAND",
        ["import"]: "Example: kvctl import DIRECTORY --prefix PREFIX",
        ["export"]: "Example: kvctl export PREFIX DIRECTORY",
        ["diff"]: "Example: kvctl diff PREFIX --from 10m",
        ["history"]: "Example: kvctl history PREFIX --prefix",
        ["rollout", "undo"]: "To end a canary rollout: kvctl rollout abort PREFIX",
        ["kv"]: "Omit \"kv\", as in: kvctl put KEY VALUE",
        ["mv"]: "Use: kvctl get KEY --raw >FILE && kvctl put NEW --file FILE && kvctl del KEY",
    ]

    private static let recursion: Set<String> = [
        "-r", "-R", "-recurse", "--recurse", "--recursive",
    ]
    private static let foreignOptions: [(command: String, options: Set<String>, advice: String)] = [
        ("put", ["-f"], "to read a file, use --file"),
        ("get", recursion, "for all keys with a prefix, use --prefix"),
        ("del", recursion, "for all keys with a prefix, use --prefix"),
        ("ls", recursion, "for all levels, use kvctl tree"),
        ("ls", ["-l", "-la"], "for revisions, times and authors, use kvctl blame"),
    ]

    /// Rejects `--wait 1m`, as `endpoint health` takes it. Elsewhere the flag has no value, so the
    /// parser would take the duration for a key or a value.
    static func checkWait(in arguments: [String]) throws(CommandFailure) {
        guard arguments.first != "endpoint" else { return }
        let words = arguments.prefix { $0 != "--" }.flatMap {
            $0.hasPrefix("--wait=") ? ["--wait", String($0.trimmingPrefix("--wait="))] : [$0]
        }
        guard let next = words.drop(while: { $0 != "--wait" }).dropFirst().first,
            DurationArgument(argument: next) != nil
        else { return }
        throw .usage(
            "--wait takes no duration; to limit the wait, write --wait --timeout \(next). If "
                + "\(next) is the key or the value, put it before --wait")
    }

    /// Without its name, `lock $UNSET -- env job` would run the job under a lock named `env`.
    static func checkLockName(in arguments: [String]) throws {
        guard ["lock", "elect"].contains(arguments.first), let end = arguments.firstIndex(of: "--")
        else { return }
        _ = try KVCtl.parseAsRoot(Array(arguments[..<end]))
    }

    /// Whether an argument may be a value or a password, which an error must not repeat.
    static func mayHaveSecret(_ arguments: [String]) -> Bool {
        let commands: [[String]] = [
            ["put"], ["edit"], ["user"], ["rollout", "start"], ["rules", "test"],
        ]
        return commands.contains { arguments.starts(with: $0) }
            || arguments.contains {
                ["--password", "--user", "--put"].contains(where: $0.hasPrefix)
            }
    }

    /// The parser takes any word such as `-Xk3h9` for a request of the help, which exits with 0.
    static func mistakenHelp(in arguments: [String]) -> CommandFailure? {
        let options: [String] = arguments.prefix { $0 != "--" }.filter { $0.hasPrefix("-") }
        guard Set(options).isDisjoint(with: ["-h", "-help", "--help"]),
            options.contains(where: { !$0.hasPrefix("--") && $0.contains("h") })
        else { return nil }
        return .usage("unknown option; if a key or a value begins with -, write -- before it")
    }

    /// The lines of a usage error, of which the last one names the help.
    static func lines(of failure: CommandFailure, _ arguments: [String]) -> [String] {
        let help: [String] = failure.lines.suffix(1)
        for (command, options, advice) in foreignOptions where command == arguments.first {
            guard
                let option = arguments.prefix(while: { $0 != "--" }).first(where: options.contains)
            else { continue }
            return ["unknown option '\(option)'; \(advice)"] + help
        }
        let form: [String] = forms.filter { arguments.starts(with: $0.key) }.map(\.value)
        return failure.lines.dropLast() + form + help
    }
}
