import ArgumentParser
import EtcdWire
import FoundationEssentials
import KVClient
import KVCore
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
            let (ranges, _) = try await HistoryReader.readable(subtree.ranges, by: client)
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

    struct Keep: AsyncParsableCommand {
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

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func validate() throws {
            if prefix != nil || stop { try everything.check(prefix) }
            guard RetainedVersions.allowed.contains(versions) else {
                throw ValidationError(
                    "--versions must be from \(RetainedVersions.allowed.lowerBound) to "
                        + "\(RetainedVersions.allowed.upperBound)")
            }
        }

        func run() async throws {
            let client = try globals.makeClient(reason: reason)
            guard let prefix = everything.all ? "" : prefix else { return try await list(client) }
            let key = ReservedKeys.history + prefix.rawBytes
            let check = "kvctl history keep"
            await SlashHint.note(for: prefix.rawBytes, client)
            guard !stop else {
                var request = Etcd.DeleteRangeRequest()
                request.key = Data(key)
                let response = try await writing(check: check) { () throws(KVClientError) in
                    try await client.delete(request)
                }
                guard response.deleted > 0 else {
                    throw CommandFailure(
                        "no retention is configured for this prefix; kvctl history keep lists the prefixes"
                    )
                }
                return Output.write(globals.printer.done("OK", response.header))
            }
            var request = Etcd.PutRequest()
            request.key = Data(key)
            request.value = Data("\(versions)".utf8)
            let response = try await writing(check: check) { () throws(KVClientError) in
                try await client.put(request)
            }
            Output.write(globals.printer.done("OK", response.header))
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
