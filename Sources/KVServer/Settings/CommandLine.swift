import MartletSettings

/// The command-line arguments, parsed like Go's flags. A flag has one or two dashes, and its value
/// follows `=` or is the next argument. A Boolean flag needs no value. If a flag is repeated, the
/// last one wins.
struct ServerCommandLine {
    enum Command: Equatable {
        case serve
        /// Checks the settings and the data directory without starting.
        case check
        case help
        case version
        /// Prints the completion script for the named shell.
        case completionScript(String)
        /// Prints the documentation in the format `man` or `markdown`.
        case documentation(String)
    }

    struct ParsedFlag {
        var flag: Flag
        var text: String
        /// The flag's name as the operator typed it, with two dashes.
        var source: String
    }

    private(set) var command = Command.serve
    private(set) var flags: [ParsedFlag] = []

    /// Flags that run an action instead of configuring the server, with their value placeholders.
    static let actions = [
        "help": "", "version": "", "generate-completion-script": "SHELL",
        "generate-documentation": "FORMAT",
    ]

    init(_ arguments: [String]) throws(StartupError) {
        var rest = arguments[...]
        while let word = rest.popFirst() {
            guard word.hasPrefix("-"), word.count > 1 else {
                try parseCommand(word)
                continue
            }
            let parts = word.drop { $0 == "-" }
                .split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let name = parts.first.map(String.init) ?? ""
            var value = parts.count > 1 ? String(parts[1]) : nil
            if name == "h" || Self.actions[name] != nil {
                if Self.actions[name]?.isEmpty == false, value == nil { value = rest.popFirst() }
                try parseAction(name, value)
                continue
            }
            guard let flag = FlagTable[name] else { throw Self.unknown(word, name) }
            if value == nil {
                value = flag.kind == .toggle ? "true" : Self.nextValue(&rest)
            }
            guard let value else {
                throw .settings("--\(name) has no value", remedy: "write --\(name)=VALUE")
            }
            if value.isEmpty, flag.kind == .list, flag.isSupported {
                throw .settings(
                    "--\(name) is empty", remedy: "set at least one value, or omit the flag")
            }
            // An unset shell variable would otherwise finalize an upgrade, which cannot be undone.
            if value.isEmpty, flag.name == "max-cluster-version" {
                throw .settings(
                    "--\(name) is empty", remedy: "set the version to hold, or 0 for no limit")
            }
            flags.append(ParsedFlag(flag: flag, text: value, source: "--\(name)"))
        }
    }

    /// Consumes the next argument as a value. Returns nil if it is a flag, which means that the
    /// value was omitted.
    private static func nextValue(_ rest: inout ArraySlice<String>) -> String? {
        guard let next = rest.first else { return nil }
        let name = next.drop { $0 == "-" }.prefix { $0 != "=" }
        if next.hasPrefix("--"), FlagTable[String(name)] != nil { return nil }
        return rest.popFirst()
    }

    private mutating func parseCommand(_ word: String) throws(StartupError) {
        switch word {
        case "check" where command == .serve: command = .check
        case "help" where command == .serve: command = .help
        case _ where GoNumber.truth(word) != nil && flags.last?.flag.kind == .toggle:
            let name = flags.last?.source ?? ""
            throw .settings("unexpected argument \"\(word)\"", remedy: "write \(name)=\(word)")
        default:
            throw .settings(
                "\"\(word)\" is neither a command nor a flag's value",
                remedy: "see kvserver --help")
        }
    }

    private mutating func parseAction(_ name: String, _ value: String?) throws(StartupError) {
        // `--help` takes precedence over all other actions.
        guard command != .help else { return }
        switch name {
        case "version": command = .version
        case "generate-completion-script":
            guard let value, ["bash", "zsh", "fish"].contains(value) else {
                throw .settings(
                    "--\(name) needs a supported shell", remedy: "use bash, zsh or fish")
            }
            command = .completionScript(value)
        case "generate-documentation":
            guard let value, ["man", "markdown"].contains(value) else {
                throw .settings("--\(name) needs a supported format", remedy: "use man or markdown")
            }
            command = .documentation(value)
        default: command = .help
        }
    }

    private static func unknown(_ word: String, _ name: String) -> StartupError {
        let nearest = NearestName.find(name, among: FlagTable.names + actions.keys.sorted())
        return .settings(
            "unknown flag \(word.prefix { $0 != "=" })",
            remedy: nearest.map { "try --\(FlagTable[$0]?.name ?? $0)" } ?? "see kvserver --help")
    }
}
