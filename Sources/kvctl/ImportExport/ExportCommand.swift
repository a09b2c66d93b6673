import ArgumentParser
import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl export`.
struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Export keys as files in a directory.",
        discussion: """
            The inverse of import: each file's relative path is its key without the prefix. All \
            keys are read at one revision. Other files are kept, and symbolic links are followed. \
            Keys attached to a lease are skipped, and so are keys that would be written into \
            version-control metadata, such as .git.

            Key segments that cannot be file names are escaped, and import decodes them:

              %value         the value of a key that is also a directory
              %              an empty segment, as at the end of "cache/"
              %2E, %2E%2E    the segments "." and ".."
              %x…            a segment with a zero byte, in hexadecimal
              …%/%…          a segment of more than 255 bytes, split into parts
              %%…            a segment that looks like an escape, with an extra %

              kvctl export config/ ./backup
              kvctl export config ./backup-then --rev 1234   # includes the key "config"
            """)

    @Argument(help: "The key prefix.")
    var prefix: String

    @Argument(help: "The destination directory, created if it is missing.", completion: .directory)
    var folder: String

    @Option(help: "Read at this revision.")
    var rev: Int64 = 0

    @Flag(help: "Also write version-control metadata, such as .git.")
    var includeVcs: Bool = false

    @Flag(help: "Succeed also if the prefix has no keys.")
    var allowEmpty: Bool = false

    @OptionGroup var subscriber: SubscriberOption

    @OptionGroup var globals: GlobalOptions

    /// Refuses to save nothing, before the directory is created.
    func check(_ session: ChangeSession) async throws {
        var request: Etcd.RangeRequest = .keys(.prefix(prefix.rawBytes))
        request.revision = rev
        request.limit = 1
        request.keysOnly = true
        guard !allowEmpty else { return }
        // A permission for `app/` does not cover the prefix `app`.
        for range in Subtree(text: prefix).ranges.reversed() + [.prefix(prefix.rawBytes)] {
            request.key = Data(range.start)
            request.rangeEnd = Data(range.end)
            if try await !session.store.range(request).kvs.isEmpty { return }
        }
        let hint: String? = await SlashHint(session.store).hint(forPrefix: prefix.rawBytes)
        throw ChangeError(
            .selection,
            "nothing was exported: \(hint ?? "no key starts with \(prefix.shellQuoted)")",
            "  For a prefix that may be empty, add --allow-empty")
    }

    func run() async throws {
        let client = try globals.makeClient()
        let values: StagedValues = try await subscriber.stagedValues(
            in: .prefix(prefix.rawBytes), revision: rev, client)
        let stagedPairs = values.pairs
        let revision = values.revision
        var staged = Dictionary(stagedPairs.map { ($0.key, $0) }) { $1 }
        let source = try await Source(prefix.rawBytes, client, revision: revision, staged: staged)
        if staged.isEmpty { try await check(ChangeSession(client, globals)) }
        var writer = try DirectoryWriter(folder.rawBytes, includesVersionControl: includeVcs)
        var count = 0
        var failureCount = 0
        var skipped: [Data] = []
        var leased: [Data] = []
        func write(_ kv: Etcd.KeyValue, _ path: [[UInt8]]) {
            // An import would make a lock or a registration permanent.
            guard kv.lease == 0 else { return leased.append(kv.key) }
            do {
                guard try writer.write([UInt8](kv.value), to: path) else {
                    return skipped.append(kv.key)
                }
                count += 1
            } catch {
                failureCount += 1
                Output.printError("\(globals.printer.cell(kv.key)): \(error.text)")
            }
        }
        func write(_ kv: Etcd.KeyValue) {
            write(kv, KeyPathMapping.path(ofKey: Array(kv.key.dropFirst(source.start.count))))
        }
        if let own = source.own { write(own, [KeyPathMapping.ownValue]) }
        var progress = ProgressLine()
        try await client.scan(.prefix(source.start), revision: source.revision) { pairs in
            for kv in pairs { write(staged.removeValue(forKey: kv.key) ?? kv) }
            progress.show("\(count) keys exported")
        }
        for kv in stagedPairs where staged[kv.key] != nil && kv.key.starts(with: source.start) {
            write(kv)
        }
        progress.finish()
        if let first = skipped.first {
            let more: String = skipped.count > 1 ? " and \(skipped.count - 1) more" : ""
            Output.note(
                """
                kvctl: skipped version-control metadata: \(globals.printer.cell(first))\(more); \
                --include-vcs includes it
                """)
        }
        if !leased.isEmpty {
            Output.note(
                "kvctl: skipped keys that are attached to a lease: "
                    + Words.list(leased.map(globals.printer.cell)))
        }
        let skippedCount = skipped.count + leased.count
        Output.note("kvctl: exported \(Words.count(count, "key")) to \(folder)")
        globals.writeIfJSON([
            ("exported", .integer(Int64(count))), ("failed", .integer(Int64(failureCount))),
            ("skipped", .integer(Int64(skippedCount))),
        ])
        if failureCount > 0 {
            throw CommandFailure("could not export \(Words.count(failureCount, "key"))")
        }
    }

    /// The keys that the prefix argument selects.
    private struct Source {
        var start: [UInt8]
        /// The key that is named like the directory, without the slash.
        var own: Etcd.KeyValue?
        var revision: Int64

        /// `app` selects the key `app` and the keys under `app/`. If neither exists it is a plain
        /// prefix, which matches `app1` and `app2`, for example.
        init(_ text: [UInt8], _ client: KVClient, revision: Int64, staged: [Data: Etcd.KeyValue])
            async throws
        {
            start = text
            self.revision = revision
            let prefix = DirectoryPrefix(text)
            guard prefix.hasAddedSlash else { return }
            var request = Etcd.RangeRequest.keys(.key(text))
            request.revision = revision
            let response = try await client.range(request)
            if revision == 0 { self.revision = response.header.revision }
            own = staged[Data(text)] ?? response.kvs.first
            request = .keys(.prefix(prefix.bytes))
            request.revision = self.revision
            request.limit = 1
            request.keysOnly = true
            let isFolder =
                try await !client.range(request).kvs.isEmpty
                || staged.keys.contains { $0.starts(with: prefix.bytes) }
            if isFolder || own != nil { start = prefix.bytes }
        }
    }
}
