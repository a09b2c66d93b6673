import ArgumentParser
import Settings

extension CommandFailure {
    /// Converts an error of the argument parser to the style of all other errors: the cause on the
    /// first line, and then the command that shows the usage.
    package static func usage(
        _ error: any Error, of root: any ParsableCommand.Type, arguments: [String]
    ) -> CommandFailure {
        var command: any ParsableCommand.Type = root
        var path: [String] = [root._commandName]
        var cause: String?
        for word in arguments.prefix(while: { !$0.hasPrefix("-") }) {
            guard let subcommand = command.subcommand(named: word) else {
                cause = command.unknownSubcommand(word)
                break
            }
            command = subcommand
            path.append(word)
        }
        let hint: String = "Run '\(path.joined(separator: " ")) --help' for usage."
        let lines: [String] = cause.map { [$0] } ?? parserLines(root.fullMessage(for: error))
        return CommandFailure(lines: lines + [hint], status: ExitStatus.usage)
    }

    /// The parser's cause and the help of the offending argument, without its usage summary.
    private static func parserLines(_ message: String) -> [String] {
        var lines: [String] = Array(
            TerminalLines.split(message).prefix { !$0.hasPrefix("Usage:") && !$0.isEmpty })
        guard let first = lines.first?.trimmingPrefix("Error: ") else { return lines }
        lines[0] = first.prefix(1).lowercased() + first.dropFirst()
        return lines
    }
}

extension ParsableCommand {
    private static var names: [String] { [_commandName] + configuration.aliases }

    fileprivate static func subcommand(named word: String) -> (any ParsableCommand.Type)? {
        configuration.subcommands.first { $0.names.contains(word) }
    }

    /// The error for a word in the place of a subcommand; nil if the word can be an argument.
    fileprivate static func unknownSubcommand(_ word: String) -> String? {
        let known: [String] = configuration.subcommands.map { $0._commandName }
        let nearest: String? =
            known.first { word.count >= 3 && $0.hasPrefix(word) }
            ?? NearestName.find(word, among: known)
            ?? known.first { word.hasPrefix($0) }
        if let nearest { return "unknown command \"\(word)\"; did you mean \"\(nearest)\"?" }
        guard !known.isEmpty, configuration.defaultSubcommand == nil else { return nil }
        return "unknown command \"\(word)\""
    }
}
