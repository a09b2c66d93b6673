import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient
import KVCore
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl history …`.
struct HistoryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history", abstract: "Show the change history and configure its retention.",
        subcommands: [Show.self, Keep.self, Purge.self], defaultSubcommand: Show.self)

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show the changes of a key, or of all keys with a prefix.",
            discussion: """
                Lists changes oldest first, with author, reason and a line diff for text. Changes \
                made with kvctl, in the web UI or with a reason survive compaction: the last 50 \
                versions of a key are retained for 90 days. To revert one change:

                  kvctl undo --revision REVISION
                """)

        @Argument(help: "The key.")
        var key: String

        @Flag(
            help:
                """
                Include all keys under KEY/. A KEY that does not end in a letter or digit is a plain \
                prefix.
                """
        )
        var prefix = false

        @OptionGroup var secrets: DisclosureOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try globals.makeClient()
            let subtree = Subtree(text: key, isKey: !prefix)
            let (ranges, _) = try await HistoryReader.readable(subtree.ranges, in: client)
            var past = try await KeyChanges.read(client, ranges[0])
            for range in ranges.dropFirst() { past.add(try await KeyChanges.read(client, range)) }
            if past.compactedRevision > 0, globals.writeOut != .json {
                Output.note(
                    "kvctl: revisions before \(past.compactedRevision) are compacted; only manual changes are retained"
                )
            }
            for revision in past.truncatedRevisions {
                Output.note("kvctl: \(StoredChange.truncation(of: revision))")
            }
            let printer: Printer = globals.printer.disclosing(try await secrets.disclosure(client))
            Output.write(printer.history(past, namesKeys: prefix))
            if past.changes.isEmpty {
                await SlashHint.note(forHistoryOf: subtree, client)
                throw CommandFailure(
                    prefix
                        ? "no history for keys with the prefix \"\(key)\""
                        : "no history for the key \"\(key)\"; add --prefix to include the keys under it"
                )
            }
        }
    }

    struct Keep: WritingCommand {
        static let configuration = CommandConfiguration(
            commandName: "keep",
            abstract: "Also retain the changes that applications make under a prefix.",
            discussion: """
                Without PREFIX or --all, lists the configured prefixes. The change history uses at most a \
                tenth of the quota, in addition to the quota. The oldest changes are evicted first.
                """)

        @Argument(help: "The key prefix.")
        var prefix: String?

        @OptionGroup var everything: AllKeysOption

        @Option(help: "Number of versions to retain per key.")
        var versions = 50

        @Flag(help: "Go back to retaining only manual changes.")
        var stop = false

        @OptionGroup var options: PlanOptions

        @OptionGroup var globals: GlobalOptions

        func validate() throws {
            if prefix != nil || stop { try selection() }
            guard RetainedVersions.allowed.contains(versions) else {
                throw ValidationError(
                    "--versions must be from \(RetainedVersions.allowed.lowerBound) to "
                        + "\(RetainedVersions.allowed.upperBound)")
            }
        }

        /// To end a retention, its name is enough.
        @discardableResult
        private func selection() throws(ValidationError) -> Selection {
            try everything.selection(prefix ?? "", stop ? .key : .prefix)
        }

        func run(in context: WriteContext) async throws {
            guard prefix != nil || everything.all else { return try await list(context.client) }
            let keys: Selection = try selection()
            let key: [UInt8] = ReservedKeys.history + keys.text.rawBytes
            context.session.note(
                hint: await SlashHint(context.store).hint(forPrefix: keys.text.rawBytes))
            var plan = ChangePlan(literal: [
                stop ? .delete(key: key) : .put(key, PlannedValue(Data("\(versions)".utf8)))
            ])
            plan.governedKeys = keys
            plan.check = "kvctl history keep"
            let result: ChangeResult = try await context.session.carryOut(plan, options.settings)
            guard !result.writes.isEmpty else {
                throw CommandFailure(
                    "no retention is configured for this prefix; kvctl history keep lists the prefixes"
                )
            }
            context.printDone(result)
        }

        private func list(_ client: KVClient) async throws {
            let retained = try await client.range(.keys(.prefix(ReservedKeys.history)))
            guard globals.writeOut != .json else {
                let prefixes = retained.kvs.map { pair in
                    JSON.object([
                        ("prefix", .base64(pair.key.dropFirst(ReservedKeys.history.count))),
                        (
                            "versions",
                            Int64(String(decoding: pair.value, as: UTF8.self)).map(JSON.integer)
                                ?? .null
                        ),
                    ])
                }
                return Output.write(globals.printer.jsonLine(.array(prefixes)))
            }
            var table = AlignedLines()
            for pair in retained.kvs {
                let prefix = globals.printer.cell(pair.key.dropFirst(ReservedKeys.history.count))
                table.add([
                    prefix.isEmpty ? "all keys" : prefix,
                    "\(globals.printer.cell(pair.value)) versions",
                ])
            }
            Output.write(table.text)
        }
    }
}
