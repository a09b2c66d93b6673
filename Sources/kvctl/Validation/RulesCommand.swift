import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient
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

    struct Set: AsyncParsableCommand {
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

        @Flag(help: "List the violations without setting the rule.")
        var dryRun = false

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        var prefix: String { everything.all ? "" : first }
        var rule: [String] { everything.all && !first.isEmpty ? [first] + rest : rest }

        func validate() throws {
            try everything.check(prefix)
            if rule.isEmpty {
                throw ValidationError("the rule is missing; give it after the prefix")
            }
        }

        func run() async throws {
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
                let mark = SecretMarks.Mark(
                    prefix: try storedPrefix(isExact: isExact), isExact: isExact)
                return try await mark.store(
                    isDryRun: dryRun, try globals.makeClient(reason: reason), globals)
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
            let prefix = try storedPrefix(isExact: rule.isExact)
            for warning in rule.warnings { Output.note("kvctl: warning: \(warning)") }
            let client = try globals.makeClient(reason: reason)
            if rule.isExact, let old = try? await client.get(ReservedKeys.rules + prefix),
                (try? ValidationRule([UInt8](old.value)))?.isExact == false
            {
                Output.note(
                    "kvctl: this replaces the rule for all keys with the prefix "
                        + String(rawBytes: prefix).shellQuoted)
            }
            if rule.isExact {
                await SlashHint.note(forKey: prefix, client, directoryAdvice: "use --dir")
            } else {
                await SlashHint.note(for: prefix, client)
            }
            if !dryRun {
                _ = try await writing(check: "kvctl rules list") {
                    [rule] () throws(KVClientError) in
                    try await client.put(
                        ReservedKeys.rules + prefix, Array(rule.text.utf8))
                }
            }
            // Scan after the put, because the server validates all later writes.
            let result: [(String, JSON)] = [
                ("prefix", .base64(prefix)), ("rule", .string(rule.text)),
            ]
            do {
                try await listViolations(of: rule, for: prefix, after: result, client)
            } catch  where !dryRun {
                let cause: String = (error as? CommandFailure)?.text ?? "\(error)"
                Output.note(
                    "kvctl: warning: the rule is set, but the existing values were not checked: \(cause)"
                )
                globals.writeIfJSON(result)
            }
            if globals.writeOut == .simple, !dryRun { Output.write("OK\n") }
        }

        private func listViolations(
            of rule: ValidationRule, for prefix: [UInt8], after result: [(String, JSON)],
            _ client: KVClient
        ) async throws {
            // Only longer names take precedence, and a team may be unable to read the others.
            var rules: RuleSet = try await StoredRules.read(client, under: prefix)
            rules.set(rule, for: prefix)
            var neighbors = NeighborKeys(of: prefix)
            let count = try await RuleViolations.list(
                in: rule.isExact ? .key(prefix) : .prefix(prefix), rules, client,
                globals.printer.disclosing(try await .ofUnmarkedKeys(client)),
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

        private func storedPrefix(isExact: Bool) throws(CommandFailure) -> [UInt8] {
            if isExact, dir { throw .usage("--exact and --dir are mutually exclusive") }
            if prefix.isEmpty, isExact || dir {
                throw .usage(
                    "--exact and --dir need a key or a prefix; omit them with --all")
            }
            let bytes = prefix.rawBytes
            return dir && bytes.last != UInt8(ascii: "/") ? bytes + [UInt8(ascii: "/")] : bytes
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
                (StoredRules.read(client).entries.map { ($0.prefix, $0.value.text) }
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
            let rules = try await StoredRules.read(client)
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

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "del",
            abstract: "Delete the validation rule of a prefix, or its secret mark.")

        @Argument(help: "The prefix, as printed by `kvctl rules list`.")
        var prefix: String = ""

        @Flag(help: "Delete the secret mark, and keep the validation rule.")
        var secret: Bool = false

        @OptionGroup var everything: AllKeysOption

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func validate() throws { try everything.check(prefix) }

        func run() async throws {
            let client = try globals.makeClient(reason: reason)
            let ruled: [[UInt8]] = (try? await StoredRules.read(client).entries.map(\.prefix)) ?? []
            let marked: [[UInt8]] = (try? await client.secretMarks().all.map(\.prefix)) ?? []
            let names: [[UInt8]] = secret ? marked : ruled
            // Accept the escaped form that `rules list` prints for a prefix that cannot be typed.
            let name: [UInt8] =
                names.first { RulesCommand.shown($0, globals.printer) == prefix } ?? prefix.rawBytes
            var request = Etcd.DeleteRangeRequest()
            request.key = Data((secret ? ReservedKeys.secrets : ReservedKeys.rules) + name)
            let response = try await writing(check: "kvctl rules list") {
                () throws(KVClientError) in
                try await client.delete(request)
            }
            guard response.deleted > 0 else {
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
            Output.write(globals.printer.done("OK", response.header))
        }
    }
}
