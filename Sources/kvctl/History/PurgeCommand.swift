import ArgumentParser
import EtcdWire
import KVClient
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

extension HistoryCommand {
    /// `kvctl history purge`.
    struct Purge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "purge", abstract: "Erase the old values of keys on all members.",
            discussion: """
                For a secret that was rotated, or stored by mistake: overwrite or delete the key, and \
                purge it. This removes its old values from the change history, also those staged by \
                rollouts, and cannot be reverted. It then compacts the revision history of all keys, \
                and waits until every member has replaced its files. It exits with 4, and names the \
                members, if some have not. With authentication enabled, it needs the root role and is \
                audited.
                """)

        @Argument(help: ArgumentHelp("The keys.", valueName: "key"))
        var keys: [String]

        @Flag(help: "Purge every key that starts with an argument, also deleted ones.")
        var prefix: Bool = false

        @OptionGroup var everything: AllKeysOption

        @Flag(help: "Succeed also if a key has no trace left, as after an earlier purge.")
        var allowEmpty: Bool = false

        @Flag(
            inversion: .prefixedNo,
            help: """
                Compact the revision history now, or leave the values in old revisions and in the \
                members' files until a later compaction.
                """)
        var compact: Bool = true

        @Option(help: "How long to wait for the members.")
        var timeout: DurationArgument = DurationArgument(.seconds(60))

        @OptionGroup var reason: ReasonOption

        @OptionGroup var globals: GlobalOptions

        /// The purges that are sent at once, so that they share the members' syncs.
        private static let concurrentPurges: Int = 64

        func validate() throws { _ = try selections() }

        private func selections() throws(ValidationError) -> [Selection] {
            try keys.map { key throws(ValidationError) in
                try everything.selection(key, prefix ? .prefix : .key)
            }
        }

        func check(_ session: ChangeSession) async throws {
            for selection in try selections() {
                try await session.checkIsOneDirectory(selection.range, reach: .past)
                try await session.checkHasHadKeys(selection, allowsEmpty: allowEmpty)
            }
        }

        func run() async throws {
            let client: KVClient = try globals.makeClient(reason: reason)
            try await check(ChangeSession(client, globals))
            var remains: [String] = try await valuesInUse(client)
            let (count, revision) = try await purge(try await affectedKeys(client), client)
            var unerased: [ErasureWait.Straggler] = []
            if compact {
                try await compact(to: revision, client)
                unerased = try await ErasureWait(client, revision: revision).run(
                    for: timeout.duration)
            } else {
                remains.append(
                    "old revisions and the members' files, until a compaction such as: "
                        + globals.connection.suggestion("kvctl compaction \(revision)"))
            }
            remains.append("existing backups, and copies that clients have made")
            let names: String = Words.list(keys.map(\.shellQuoted))
            Output.write(
                globals.printer.result(
                    "purged \(Words.count(Int(count), "retained value")) \(prefix ? "under" : "of") \(names)",
                    [
                        ("revision", .integer(revision)), ("purged", .integer(count)),
                        ("remains", .array(remains.map(JSON.string))),
                        ("unerased", .array(unerased.map { .string($0.name) })),
                    ]))
            Output.note(
                lines: ["kvctl: change a leaked secret anyway. These remain:"]
                    + remains.map { "  - \($0)" })
            guard !unerased.isEmpty else { return }
            throw CommandFailure(
                lines: ["after \(timeout), these members may still have the values in their files:"]
                    + unerased.map { "  - \($0.name): \($0.reason)" }
                    + [
                        "a member erases its own files as soon as it can; to check, run this command again "
                            + "with --allow-empty"
                    ],
                status: ExitStatus.timedOut)
        }

        private func range(_ name: [UInt8]) -> KeyRange {
            prefix || everything.all ? .prefix(name) : .key(name)
        }

        /// Describes the current and staged values, which a purge keeps.
        private func valuesInUse(_ client: KVClient) async throws -> [String] {
            func count(_ name: [UInt8]) async throws(KVClientError) -> Int {
                var request: Etcd.RangeRequest = .keys(range(name))
                request.countOnly = true
                return Int(try await client.range(request).count)
            }
            var current: Int = 0
            var staged: Int = 0
            for name in keys.map(\.rawBytes) {
                current += try await count(name)
                staged += try await count(ReservedKeys.newValues + name)
            }
            let owners: String =
                prefix || keys.count > 1 ? " of \(Words.count(current, "key"))" : ""
            return [
                current == 0
                    ? nil
                    : "the current value\(owners); if it is the secret, overwrite or delete it and purge again",
                staged == 0
                    ? nil : "a value staged by a rollout; abort the rollout and purge again",
            ].compactMap { $0 }
        }

        /// The arguments, and for prefixes the keys that the change history has under them. A key
        /// that only old revisions have needs no purge of its own, because any purge erases those.
        private func affectedKeys(_ client: KVClient) async throws(KVClientError) -> Set<[UInt8]> {
            let names: [[UInt8]] = keys.map(\.rawBytes)
            guard prefix || everything.all else { return Set(names) }
            var found: Set<[UInt8]> = []
            for name in names {
                for start in [[], ReservedKeys.newValues] {
                    var log = ChangeLog(client, ranges: [.prefix(start + name)], keysOnly: true)
                    while let changes = try await log.nextRevision() {
                        found.formUnion(changes.map { [UInt8]($0.kv.key.dropFirst(start.count)) })
                    }
                }
            }
            return found.isEmpty ? [range(names[0]).start] : found
        }

        /// Returns the number of values removed, and the revision of the last purge.
        private func purge(_ keys: Set<[UInt8]>, _ client: KVClient) async throws
            -> (count: Int64, revision: Int64)
        {
            typealias Outcome = (count: Int64, revision: Int64)
            return try await withThrowingTaskGroup(of: Outcome.self) { group in
                var waiting: ArraySlice<[UInt8]> = keys.sorted { $0.lexicographicallyPrecedes($1) }[
                    ...]
                var total: Outcome = (0, 0)
                var running: Int = 0
                while true {
                    while running < Self.concurrentPurges, let key = waiting.popFirst() {
                        running += 1
                        group.addTask {
                            let check: String = "kvctl history \(String(rawBytes: key).shellQuoted)"
                            return try await writing(check: check) { () throws(KVClientError) in
                                try await client.purgeHistory(of: key)
                            }
                        }
                    }
                    guard let one = try await group.next() else { return total }
                    running -= 1
                    total = (total.count + one.count, max(total.revision, one.revision))
                }
            }
        }

        private func compact(to revision: Int64, _ client: KVClient) async throws {
            do throws(KVClientError) {
                _ = try await client.compact(revision, physical: true)
            } catch {
                // A purge at a compacted revision begins its erasure by itself.
                guard !error.matches(.compacted) else { return }
                throw CommandFailure(
                    lines: [
                        "the change history is purged, but old revisions may still have the values; "
                            + "run this command again with --allow-empty", "  \(error)",
                    ],
                    status: error.kind == .outcomeUnknown
                        ? ExitStatus.outcomeUnknown : ExitStatus.failure)
            }
        }
    }
}
