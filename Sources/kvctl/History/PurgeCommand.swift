import ArgumentParser
import EtcdWire
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension HistoryCommand {
    /// `kvctl history purge`.
    struct Purge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "purge", abstract: "Remove a key's old values from the change history.",
            discussion: """
                For a secret that was rotated, or stored by mistake: overwrite or delete the key, purge \
                it, and run the compaction that this prints. Purging affects all members, includes values staged by rollouts, and \
                cannot be reverted. With authentication enabled, it needs the root role and is \
                audited.
                """)

        @Argument(help: "The key.")
        var key: String

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try globals.makeClient(reason: reason)
            // Read first, so that no error can follow a purge that has taken effect.
            let hasValue = try await client.get(key.rawBytes) != nil
            let isStaged = try await client.get(ReservedKeys.newValues + key.rawBytes) != nil
            let (count, revision) = try await writing(check: "kvctl history \(key.shellQuoted)") {
                () throws(KVClientError) in
                try await client.purgeHistory(of: key.rawBytes)
            }
            var remains: [String] = []
            if hasValue {
                remains.append(
                    "the current value; if it is the secret, overwrite or delete it and purge again"
                )
            }
            if isStaged {
                remains.append("a value staged by a rollout; abort the rollout and purge again")
            }
            remains += [
                "old revisions and the members' files, until you run: "
                    + globals.connection.suggestion("kvctl compaction \(revision) --physical"),
                "existing backups, and copies that clients have made",
            ]
            Output.write(
                globals.printer.result(
                    "purged \(Words.count(Int(count), "retained value")) of \(key.shellQuoted)",
                    [
                        ("revision", .integer(revision)), ("purged", .integer(count)),
                        ("remains", .array(remains.map(JSON.string))),
                    ]))
            Output.note(
                lines: ["kvctl: change a leaked secret anyway. These remain:"]
                    + remains.map { "  - \($0)" })
            // A secret that stays under a similar name must not pass for a success.
            guard count == 0, !isStaged,
                let hint = await SlashHint(client, includesHistory: true).hint(
                    forKey: key.rawBytes, directoryAdvice: "purge each one")
            else { return }
            throw CommandFailure("nothing was purged: \(hint)")
        }
    }
}
