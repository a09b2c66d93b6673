import ArgumentParser
import MartletClientCommand

/// A place in a command line that takes a name from the cluster.
struct NamePosition: Equatable {
    enum Kind: Hashable {
        case key, lease, application, member, service, user, role
        /// One of these flags. The parser's script finds none for a default subcommand, or once a
        /// global flag precedes the command.
        case flag([String])
    }

    /// The commands that take names, by the kinds of their first operands.
    private static let operands: [[Kind?]: [any ParsableCommand.Type]] = [
        [.key]: [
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
        [.lease]: [
            LeaseCommand.Revoke.self, LeaseCommand.KeepAlive.self, LeaseCommand.TimeToLive.self,
        ],
        [.member]: [
            MemberCommand.Remove.self, MemberCommand.Replace.self, MemberCommand.Update.self,
            MemberCommand.Promote.self, MemberCommand.Resync.self, MoveLeaderCommand.self,
        ],
        [.service]: [
            ServiceCommand.Show.self, ServiceCommand.Drain.self, ServiceCommand.Resume.self,
            ServiceCommand.Weight.self,
        ],
        [.user]: [UserCommand.Get.self, UserCommand.Delete.self, UserCommand.ChangePassword.self],
        [.user, .role]: [UserCommand.GrantRole.self, UserCommand.RevokeRole.self],
        [.role]: [RoleCommand.Get.self, RoleCommand.Delete.self],
        [.role, nil, .key]: [RoleCommand.GrantPermission.self],
        [.role, .key]: [RoleCommand.RevokePermission.self],
    ]
    private static let options: [String: Kind] = [
        "--prefix": .key, "--from-prefix": .key, "--lease": .lease, "--app": .application,
    ]

    let kind: Kind
    /// The beginning of the name.
    let typed: String

    /// Nil if `word`, after these arguments, is left to the parser's script.
    init?(of word: String, after arguments: [String]) {
        if word.hasPrefix("--"), let equals = word.firstIndex(of: "=") {
            self.init(
                of: String(word[equals...].dropFirst()),
                after: arguments + [String(word[..<equals])])
            return
        }
        guard !arguments.contains("--"), let kind = Self.kind(of: word, after: arguments)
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
                    return word.hasPrefix("-") ? nil : options[argument]
                }
            } else if let subcommand = command.subcommand(named: argument) {
                command = subcommand
            } else {
                operandCount += 1
            }
        }
        let configuration: CommandConfiguration = command.configuration
        if word.hasPrefix("-") {
            let isScriptLost: Bool =
                configuration.defaultSubcommand != nil || arguments.first?.hasPrefix("-") == true
            return isScriptLost ? .flag(flags(of: command).keys.sorted()) : nil
        }
        let mayBeSubcommand: Bool = configuration.subcommands.contains {
            $0._commandName.hasPrefix(word)
        }
        guard !mayBeSubcommand else { return nil }
        let leaf: any ParsableCommand.Type = configuration.defaultSubcommand ?? command
        let kinds: [Kind?] = operands.first { $0.value.contains { $0 == leaf } }?.key ?? []
        // `run` takes any number of prefixes.
        let index: Int = command == RunCommand.self ? 0 : operandCount
        return index < kinds.count ? kinds[index] : nil
    }

    private static func takesValue(_ option: String, in command: any ParsableCommand.Type) -> Bool {
        ArgumentRewriting.globalsWithValue.contains(option) || flags(of: command)[option] == true
    }

    /// Whether each flag takes a value. The parser reveals a command's flags only in its help.
    private static func flags(of command: any ParsableCommand.Type) -> [String: Bool] {
        let leaf: any ParsableCommand.Type = command.configuration.defaultSubcommand ?? command
        var flags: [String: Bool] = [:]
        for line in leaf.helpMessage(columns: 10_000).split(separator: "\n")
        where line.hasPrefix("  -") {
            let words: [Substring] = line.split { " ,/".contains($0) }
            let names: ArraySlice<Substring> = words.prefix { $0.hasPrefix("-") }
            let takesValue: Bool = words.dropFirst(names.count).first?.hasPrefix("<") == true
            for name in names { flags[String(name)] = takesValue }
        }
        return flags
    }
}
