import ArgumentParser
import MartletClientCommand

/// A place in a command line that takes a name from the cluster.
struct NamePosition: Equatable {
    enum Kind: Equatable {
        case key, lease, application, member
    }

    /// The commands whose first operand is a name.
    private static let operands: [Kind: [any ParsableCommand.Type]] = [
        .key: [
            GetCommand.self, PutCommand.self, DeleteCommand.self, WatchCommand.self,
            RunCommand.self,
            LockCommand.self, LocksCommand.self, ElectCommand.self, HistoryCommand.Show.self,
            HistoryCommand.Keep.self, HistoryCommand.Purge.self, DiffCommand.self,
            BlameCommand.self,
            UndoCommand.self, RollbackCommand.self, RulesCommand.Set.self, RulesCommand.Test.self,
            RulesCommand.Delete.self, RolloutCommand.Start.self, RolloutCommand.Status.self,
            RolloutCommand.Widen.self, RolloutCommand.Promote.self, RolloutCommand.Abort.self,
            ListCommand.self, TreeCommand.self, EditCommand.self, ExportCommand.self,
            SpaceCommand.self,
        ],
        .lease: [
            LeaseCommand.Revoke.self, LeaseCommand.KeepAlive.self, LeaseCommand.TimeToLive.self,
        ],
        .member: [
            MemberCommand.Remove.self, MemberCommand.Replace.self, MemberCommand.Update.self,
            MemberCommand.Promote.self, MemberCommand.Resync.self, MoveLeaderCommand.self,
        ],
    ]
    private static let options: [String: Kind] = [
        "--prefix": .key, "--from-prefix": .key, "--lease": .lease, "--app": .application,
    ]

    let kind: Kind
    /// The beginning of the name.
    let typed: String

    /// Nil if `word`, after these arguments, is a command, a flag or anything else.
    init?(of word: String, after arguments: [String]) {
        if word.hasPrefix("--"), let equals = word.firstIndex(of: "=") {
            self.init(
                of: String(word[equals...].dropFirst()),
                after: arguments + [String(word[..<equals])])
            return
        }
        guard !word.hasPrefix("-"), !arguments.contains("--"),
            let kind = Self.kind(of: word, after: arguments)
        else { return nil }
        self.init(kind, typed: word)
    }

    init(_ kind: Kind, typed: String) {
        self.kind = kind
        self.typed = typed
    }

    private static func kind(of word: String, after arguments: [String]) -> Kind? {
        var command: any ParsableCommand.Type = KVCtl.self
        var rest: ArraySlice<String> = arguments[...]
        var operandCount: Int = 0
        while let argument = rest.popFirst() {
            if argument.hasPrefix("-") {
                if takesValue(argument, in: command), rest.popFirst() == nil {
                    return options[argument]
                }
            } else if let subcommand = command.subcommand(named: argument) {
                command = subcommand
            } else {
                operandCount += 1
            }
        }
        let configuration: CommandConfiguration = command.configuration
        let mayBeSubcommand: Bool = configuration.subcommands.contains {
            $0._commandName.hasPrefix(word)
        }
        guard !mayBeSubcommand, operandCount == 0 || command == RunCommand.self else { return nil }
        let leaf: any ParsableCommand.Type = configuration.defaultSubcommand ?? command
        return operands.first { $0.value.contains { $0 == leaf } }?.key
    }

    /// The parser reveals a command's options only in its help.
    private static func takesValue(_ option: String, in command: any ParsableCommand.Type) -> Bool {
        if ArgumentRewriting.globalsWithValue.contains(option) { return true }
        return command.helpMessage(columns: 10_000).split(separator: "\n").contains { line in
            guard line.hasPrefix("  -") else { return false }
            let words: [Substring] = line.split { $0 == " " || $0 == "," }
            let names: ArraySlice<Substring> = words.prefix { $0.hasPrefix("-") }
            return names.contains(option[...])
                && words.dropFirst(names.count).first?.hasPrefix("<") == true
        }
    }
}
