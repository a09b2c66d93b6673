import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletConfigDocuments
import MartletJSONCoding
import MartletSettings
import MartletValidation

/// `kvctl rules …`.
struct RulesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rules",
        abstract: "Manage validation rules, and mark keys as secret.",
        discussion: """
            A rule applies to one key (--exact), to a directory (--dir) or to all keys with its \
            prefix. The longest match takes precedence. The server validates writes from every client.

              kvctl rules set config/port --exact integer 1..65535
              kvctl rules set config/flags --dir boolean
              kvctl rules set config/app.yaml --exact yaml-schema --file app.schema.json
              kvctl rules test config/port 70000

            Rule types: json, yaml, properties, env, integer, number, boolean, duration, url, \
            one-of, pattern, schema, yaml-schema.

            The rule "secret" applies beside any other. Histories, diffs and errors then hide the \
            values, unless --show-values is given. It is no access control.

              kvctl rules set config/db --dir secret
            """,
        subcommands: [Set.self, List.self, Test.self, Delete.self])

    /// A prefix as `rules list` prints it and `rules del` accepts it.
    private static func shown(_ prefix: [UInt8], _ printer: Printer) -> String {
        prefix.isEmpty ? "all keys" : printer.cell(Data(prefix))
    }

    /// Prints a hint for a name without a rule, if it has one with or without a leading slash.
    private static func noteTwin(of name: String, hasRule: ([UInt8]) -> Bool) {
        guard let twin = SlashHint.twin(of: name.rawBytes), hasRule(twin) else { return }
        SlashHint.note("did you mean \(String(rawBytes: twin).shellQuoted), which has a rule?")
    }

    struct Set: WritingCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Set the validation rule for a prefix and list existing violations.",
            discussion:
                "Existing invalid values are kept, but the next write to each key must be valid.")

        @Argument(help: ArgumentHelp("The key prefix; omit it with --all.", valueName: "prefix"))
        private var first: String

        // Parsed this way because a bound can start with a minus sign.
        @Argument(
            parsing: .allUnrecognized,
            help: ArgumentHelp("The rule, such as json or integer 1..10.", valueName: "rule"))
        private var rest: [String] = []

        @OptionGroup var everything: AllKeysOption

        @Option(
            help: "Read the rule's argument, such as a schema, from this file.", completion: .file()
        )
        var file: String?

        @Flag(help: "Apply the rule only to the key PREFIX.")
        var exact: Bool = false

        @Flag(help: "Apply the rule only to the keys under PREFIX/.")
        var dir: Bool = false

        @Flag(help: "Set a secret mark even if only a similar prefix has keys.")
        var allowEmpty: Bool = false

        @OptionGroup var options: PlanOptions

        @OptionGroup var globals: GlobalOptions

        /// With `--all`, the first argument is the rule's, unless it is empty or has only slashes.
        private var hasPrefix: Bool { !everything.all || first.allSatisfy { $0 == "/" } }
        var prefix: String { hasPrefix ? first : "" }
        var rule: [String] { hasPrefix ? rest : [first] + rest }

        func validate() throws {
            try everything.selection(prefix, exact ? .key : .prefix)
            if rule.isEmpty {
                throw ValidationError("the rule is missing; give it after the prefix")
            }
        }

        func run(in context: WriteContext) async throws {
            // The rule collects all unrecognized arguments, so mistyped flags must be rejected
            // here.
            if let unknown = rule.first(where: { $0.hasPrefix("--") }) {
                throw CommandFailure.usage(
                    "unknown flag \(unknown); if it is part of the rule, put the whole rule in "
                        + "quotes")
            }
            var text = rule.joined(separator: " ")
            if [SecretMarks.ruleText, SecretMarks.exactText].contains(text), file == nil {
                let isExact: Bool = exact || text == SecretMarks.exactText
                return try await storeMark(of: try selection(isExact: isExact), context)
            }
            if let file {
                let bytes: [UInt8] = try FileIO.read(file)
                let argument: String
                do {
                    argument = String(decoding: try DocumentText.decode(bytes), as: UTF8.self)
                } catch {
                    throw CommandFailure.usage("\(file), \(error)")
                }
                let isTooLarge = "exact \(text) \(argument)".utf8.count > ValidationLimits.ruleBytes
                let isSchema = text.hasSuffix("schema")
                text +=
                    " " + (isSchema && isTooLarge ? Self.withoutIndentation(argument) : argument)
            }
            var rule = try Self.rule(text.rawBytes)
            if exact { rule.isExact = true }
            let keys: Selection = try selection(isExact: rule.isExact)
            let prefix: [UInt8] = keys.text.rawBytes
            let key: [UInt8] = ReservedKeys.rules + prefix
            for warning in rule.warnings { context.console.note("warning: \(warning)") }
            if rule.isExact, let old = try? await context.store.range(.keys(.key(key))).kvs.first,
                (try? ValidationRule([UInt8](old.value)))?.isExact == false
            {
                context.console.note(
                    "this replaces the rule for all keys with the prefix \(prefix.quoted)")
            }
            context.session.note(hint: await slip(in: keys, context.store))
            try await store(rule.text, at: key, for: keys, context)
            // Scan after the put, because the server validates all later writes.
            let result: [(String, JSON)] = [
                ("prefix", .base64(prefix)), ("rule", .string(rule.text)),
            ]
            do {
                try await listViolations(of: rule, for: prefix, after: result, context.store)
            } catch  where !options.dryRun {
                context.console.note(
                    "warning: the rule is set, but the existing values were not checked: \(error)")
                globals.writeIfJSON(result)
            }
            printOK(context)
        }

        /// A hint if the keys are missing, but similar ones exist.
        func slip(in keys: Selection, _ store: any KeyStore) async -> String? {
            guard case .key(let key) = keys.range else {
                return await SlashHint(store).hint(forPrefix: keys.text.rawBytes)
            }
            return await SlashHint(store).hint(forKey: key, directoryAdvice: "use --dir")
        }

        func store(_ text: String, at key: [UInt8], for keys: Selection, _ context: WriteContext)
            async throws
        {
            var plan = ChangePlan(literal: [.put(key, PlannedValue(Data(text.utf8)))])
            plan.governedKeys = keys
            plan.check = "kvctl rules list"
            try await context.session.carryOut(plan, options.settings)
        }

        func printOK(_ context: WriteContext) {
            if globals.writeOut == .simple, !options.dryRun {
                context.console.write(Array("OK\n".utf8))
            }
        }

        private func listViolations(
            of rule: ValidationRule, for prefix: [UInt8], after result: [(String, JSON)],
            _ store: any KeyStore
        ) async throws {
            // Only longer names take precedence, and a team may be unable to read the others.
            var rules: RuleSet = try await store.rules(under: prefix)
            rules.set(rule, for: prefix)
            var neighbors = NeighborKeys(of: prefix)
            let count = try await RuleViolations.list(
                in: rule.isExact ? .key(prefix) : .prefix(prefix), rules, store,
                globals.printer.disclosing(try await .ofUnmarkedKeys(store)),
                after: result
            ) { key in
                if rules.rule(for: key)?.prefix == prefix { neighbors.consider(key) }
            }
            if let warning = neighbors.warning {
                Output.note(
                    "kvctl: warning: \(warning); add --exact for one key, or --dir for one directory"
                )
            }
            if count > 0 {
                let verb = count == 1 ? "violates" : "violate"
                Output.note(
                    "kvctl: \(Words.count(count, "existing key")) \(verb) the rule"
                )
            }
        }

        /// Shrinks JSON and keeps its line numbers. No JSON string spans lines.
        private static func withoutIndentation(_ json: String) -> String {
            json.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" }
                .map { $0.drop { $0 == " " || $0 == "\t" } }.joined(separator: "\n")
        }

        private func selection(isExact: Bool) throws -> Selection {
            if isExact, dir {
                throw CommandFailure.usage("--exact and --dir are mutually exclusive")
            }
            if everything.all, isExact || dir && prefix.isEmpty {
                throw CommandFailure.usage(
                    "--exact and --dir need a key or a prefix; omit them with --all")
            }
            let slash: String = dir && !prefix.hasSuffix("/") ? "/" : ""
            return try everything.selection(prefix + slash, isExact ? .key : .prefix)
        }

        private static func rule(_ text: [UInt8]) throws(CommandFailure) -> ValidationRule {
            do throws(InvalidRuleError) {
                return try ValidationRule(text)
            } catch {
                throw CommandFailure.usage("invalid rule: \(error)")
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the validation rules and the secret keys.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let rules: [(prefix: [UInt8], text: String)] = try await
                (client.rules().entries.map { ($0.prefix, $0.value.text) }
                + client.secretMarks().all.map { ($0.prefix, $0.text) }).sorted {
                    $0.prefix.lexicographicallyPrecedes($1.prefix)
                }
            let printer = globals.printer
            if globals.writeOut == .json {
                let items = rules.map { entry in
                    JSONObject {
                        $0.add("prefix", .base64(Data(entry.prefix)))
                        $0.add("rule", .string(entry.text))
                    }.json
                }
                return Output.write(printer.jsonLine(.array(items)))
            }
            var lines = AlignedLines()
            for entry in rules {
                lines.add([
                    RulesCommand.shown(entry.prefix, printer),
                    printer.cell(Data(entry.text.utf8)),
                ])
            }
            Output.write(lines.text)
        }
    }

    struct Test: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "test", abstract: "Validate a value without writing it.",
            discussion:
                "Exits with 1 if validation fails. Without a value, validates the stored values.")

        @Argument(help: "The key, or a key prefix if no value is given.")
        var key: String

        @Argument(help: "The value, or \"-\" for stdin.")
        var value: String?

        @Option(help: "Read the value from this file.", completion: .file())
        var file: String?

        @OptionGroup var secrets: DisclosureOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try globals.makeClient()
            let disclosure: Disclosure = try await secrets.disclosure(client)
            let rules = try await client.rules()
            guard let text = try ValueInput.read(value, file: file) else {
                await SlashHint.note(for: key.rawBytes, client)
                let count = try await RuleViolations.list(
                    in: .prefix(key.rawBytes), rules, client, globals.printer.disclosing(disclosure)
                )
                if count > 0 {
                    throw CommandFailure(
                        count == 1 ? "1 key violates its rule" : "\(count) keys violate their rules"
                    )
                }
                if globals.writeOut != .json { Output.write("OK\n") }
                return
            }
            guard let entry = rules.rule(for: key.rawBytes) else {
                RulesCommand.noteTwin(of: key) { rules.rule(for: $0) != nil }
                return Output.write(
                    globals.printer.result("OK: \(key) has no rule", [("valid", .bool(true))]))
            }
            let rule = ("rule", JSON.string(entry.value.text))
            if let error = entry.value.check(text) {
                let fault: String = disclosure.text(of: error, for: Data(key.rawBytes))
                globals.writeIfJSON([
                    ("valid", .bool(false)), rule, ("reason", .string(fault)),
                ])
                throw CommandFailure("\(key): \(fault)")
            }
            Output.write(
                globals.printer.result("OK: \(entry.value.text)", [("valid", .bool(true)), rule]))
        }
    }

    struct Delete: WritingCommand {
        static let configuration = CommandConfiguration(
            commandName: "del",
            abstract: "Delete the validation rule of a prefix, or its secret mark.")

        @Argument(help: "The prefix, as printed by `kvctl rules list`.")
        var prefix: String = ""

        @Flag(help: "Delete the secret mark, and keep the validation rule.")
        var secret: Bool = false

        @OptionGroup var everything: AllKeysOption

        @OptionGroup var options: PlanOptions

        @OptionGroup var globals: GlobalOptions

        func validate() throws { try everything.selection(prefix, .key) }

        func run(in context: WriteContext) async throws {
            let ruled: [[UInt8]] = (try? await context.store.rules().entries.map(\.prefix)) ?? []
            let marked: [[UInt8]] = (try? await context.store.secretMarks().all.map(\.prefix)) ?? []
            let names: [[UInt8]] = secret ? marked : ruled
            // Accept the escaped form that `rules list` prints for a prefix that cannot be typed.
            let name: [UInt8] =
                names.first { RulesCommand.shown($0, globals.printer) == prefix } ?? prefix.rawBytes
            var plan = ChangePlan(literal: [
                .delete(key: (secret ? ReservedKeys.secrets : ReservedKeys.rules) + name)
            ])
            plan.removesMark = true
            plan.check = "kvctl rules list"
            let result: ChangeResult = try await context.session.carryOut(plan, options.settings)
            guard !result.writes.isEmpty else {
                if !secret, marked.contains(name) {
                    throw CommandFailure(
                        "\"\(prefix)\" has no validation rule; to delete its secret mark, add --secret"
                    )
                }
                RulesCommand.noteTwin(of: prefix, hasRule: names.contains)
                throw CommandFailure(
                    "\"\(prefix)\" has no \(secret ? "secret mark" : "rule"); kvctl rules list shows the prefixes that have one"
                )
            }
            context.printDone(result)
        }
    }
}
