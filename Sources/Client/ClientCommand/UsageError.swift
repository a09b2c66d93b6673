import ArgumentParser
import MartletSettings

extension CommandFailure {
    /// Converts an error of the argument parser to the style of all other errors: the cause on the
    /// first line, and then the command that shows the usage.
    ///
    /// - Parameter typed: the arguments in the user's order, if one of them may be a secret.
    package static func usage(
        _ error: any Error, of root: any ParsableCommand.Type, arguments: [String],
        concealing typed: [String]? = nil
    ) -> CommandFailure {
        var command: any ParsableCommand.Type = root
        var path: [String] = [root._commandName]
        var cause: String?
        for word in arguments.prefix(while: { !$0.hasPrefix("-") }) {
            guard let subcommand = command.subcommand(named: word) else {
                cause = command.unknownSubcommand(word, root: root)
                break
            }
            command = subcommand
            path.append(word)
        }
        if cause == nil { cause = root.misplacedOption(error, in: path, concealing: typed != nil) }
        if cause == nil, let typed { cause = root.causeWithoutValues(of: error, typed) }
        let hint: String = "Run '\(path.joined(separator: " ")) --help' for usage."
        let lines: [String] = cause.map { [$0] } ?? root.parserLines(error, arguments)
        return CommandFailure(lines: lines + [hint], status: ExitStatus.usage)
    }
}

/// Commands that other tools use, with their equivalents here. Spelling would suggest wrong ones.
private let synonyms: [String: [String]] = [
    "rm": ["del", "remove", "delete", "revoke"], "remove": ["del", "delete", "revoke"],
    "delete": ["del", "remove", "revoke"], "del": ["delete", "remove", "revoke"],
    "set": ["put"], "write": ["put"], "create": ["grant", "add", "start", "set", "put"],
    "list": ["ls"], "ls": ["list"], "keys": ["ls"], "cat": ["get"], "read": ["get"],
    "show": ["get", "status", "timetolive", "list"],
    "ttl": ["timetolive", "lease timetolive"], "renew": ["keep-alive", "lease keep-alive"],
    "expire": ["revoke", "put KEY --ignore-value --ttl TIME"],
    "status": ["timetolive", "endpoint status"], "leader": ["endpoint status"],
    "health": ["endpoint health"], "log": ["history"], "logs": ["history"],
    "revert": ["undo"], "apply": ["import"], "restart": ["retry"], "cancel": ["abort"],
    "backup": ["save", "snapshot save"], "restore": ["snapshot restore"],
    "cp": ["get KEY --raw >FILE && kvctl put NEW --file FILE"],
]

/// The options with which other tools select JSON output.
private let foreignOutputOptions: Set<Substring> = ["-o", "-ojson", "--output", "--json"]

extension ParsableCommand {
    /// The parser's cause with a position in place of the argument that it quotes; nil if it quotes none.
    /// An option stays quoted if it is close to a known one.
    package static func causeWithoutValues(of error: any Error, _ arguments: [String]) -> String? {
        let message: String = message(for: error)
        func position(where isIt: (String) -> Bool) -> String {
            arguments.firstIndex(where: isIt).map { "argument \($0 + 1)" } ?? "an argument"
        }
        if message.hasPrefix("Unknown option '"), !message.contains("Did you mean '--") {
            let name: String = position {
                $0.hasPrefix("-") && message.contains("'\($0.prefix { $0 != "=" })'")
            }
            return
                "\(name) is an unknown option; if it is a key or a value, put -- before it, after "
                + "all options"
        }
        if message.prefix(30).lowercased().contains("unexpected argument") {
            let name: String = position { message.contains(" '\($0)'") }
            return "\(name) is one too many; put a value that has spaces in quotes"
        }
        if message.hasPrefix("The option '"), message.contains("does not take any value") {
            return "the option '\(message.split(separator: "'")[1])' takes no value"
        }
        guard message.hasPrefix("The value '"),
            let end = message.ranges(of: "' is invalid for ").last
        else { return nil }
        return "the value is invalid for \(message[end.upperBound...])"
    }

    /// The parser's cause and the help of the offending argument, without its usage summary.
    fileprivate static func parserLines(_ error: any Error, _ arguments: [String]) -> [String] {
        let message: String = message(for: error)
        let cause: String = (message.prefix(1).lowercased() + message.dropFirst())
            .replacing(". Did you mean", with: "; did you mean")
        // The cause quotes arguments, whose newlines must not start lines of their own.
        guard !arguments.contains(where: { $0.utf8.contains(UInt8(ascii: "\n")) }) else {
            return [cause]
        }
        return TerminalLines.split(cause)
            + TerminalLines.split(fullMessage(for: error)).filter { $0.hasPrefix("Help:") }
    }

    /// The cause of an unknown option that is a value or another command's, and not misspelled.
    fileprivate static func misplacedOption(_ error: any Error, in path: [String], concealing: Bool)
        -> String?
    {
        let parts: [Substring] = message(for: error).split(separator: "'")
        guard parts.count > 1, parts[0] == "Unknown option " else { return nil }
        let cause: String = "unknown option '\(parts[1])'"
        if foreignOutputOptions.contains(parts[1]), hasOutputFormats {
            return "\(cause); for JSON output, use -w json"
        }
        guard parts[1].hasPrefix("--") else {
            return parts.count > 2 || concealing
                ? nil : "\(cause); if it is a key or a value, put -- before it, after all options"
        }
        // The parser has completed an abbreviation.
        if parts.count > 3, parts[3].hasPrefix(parts[1]) { return nil }
        let all: [[String]] = commands(taking: parts[1])
        let related: [[String]] = all.filter { $0.prefix(2) == path.prefix(2) }
        let owners: [String] = (related.isEmpty ? all : related).map { $0.joined(separator: " ") }
        return owners.isEmpty ? nil : "\(cause); it can follow \(owners.joined(separator: ", "))"
    }

    /// Stops at the first such command, because generating the help of all of them is slow.
    private static var hasOutputFormats: Bool {
        configuration.subcommands.contains { !$0.commands(taking: "--write-out").isEmpty }
    }

    /// The parser reveals a command's options only in its help.
    private static func commands(taking option: Substring) -> [[String]] {
        guard configuration.subcommands.isEmpty else {
            return configuration.subcommands.flatMap { $0.commands(taking: option) }.map {
                [_commandName] + $0
            }
        }
        let takesIt: Bool = helpMessage(columns: 10_000).split(separator: "\n").contains {
            $0.hasPrefix("  -") && $0.split(separator: " ").prefix(2).contains(option)
        }
        return takesIt ? [[_commandName]] : []
    }

    private static var names: [String] { [_commandName] + configuration.aliases }

    package static func subcommand(named word: String) -> (any ParsableCommand.Type)? {
        configuration.subcommands.first { $0.names.contains(word) }
    }

    /// The error for a word in the place of a subcommand; nil if the word can be an argument.
    fileprivate static func unknownSubcommand(_ word: String, root: any ParsableCommand.Type)
        -> String?
    {
        let known: [String] = configuration.subcommands.map { $0._commandName }
        guard !known.isEmpty else { return nil }
        let mayBeOperand: Bool = configuration.defaultSubcommand != nil
        let isTopLevel: Bool = !mayBeOperand && root.subcommand(named: word) != nil
        let byMeaning: String? =
            synonyms[word]?.first { known.contains(String($0.prefix { $0 != " " })) }
            ?? (isTopLevel ? "\(root._commandName) \(word)" : nil)
            ?? (word == "completion" ? "--generate-completion-script" : nil)
        // A word with a meaning of its own is no typing error.
        let mayBeTypo: Bool = word.count >= 3 && synonyms[word] == nil
        let bySpelling: String? =
            known.first { $0.hasPrefix(word) } ?? NearestName.find(word, among: known)
        let nearest: String? =
            byMeaning ?? (mayBeTypo ? bySpelling : nil) ?? known.first { word.hasPrefix($0) }
        if let nearest { return "unknown command \"\(word)\"; did you mean \"\(nearest)\"?" }
        guard !mayBeOperand else { return nil }
        return "unknown command \"\(word)\""
    }
}
