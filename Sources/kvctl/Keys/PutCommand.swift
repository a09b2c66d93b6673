import ArgumentParser
import EtcdWire
import FoundationEssentials
import Glibc
import KVClient
import MartletClientCommand
import MartletSettings

/// `kvctl put`.
struct PutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put", abstract: "Write a key.",
        discussion: """
            The value comes from the second argument, from --file, or from stdin if the argument \
            is "-" or omitted. Put "--" before a value that starts with "-". Empty stdin is an \
            error; write an empty value as "".

              kvctl put KEY VALUE
              kvctl put KEY VALUE -m "more traffic" --wait
              kvctl put KEY --file photo.png
              tar c dir | kvctl put KEY -
              kvctl put KEY VALUE --ttl 10m   # deleted after ten minutes
              kvctl put KEY --from-rev 1234   # an earlier value; see kvctl history KEY

            \(WriteWaitOptions.discussion)
            """)

    @Argument(help: "The key.")
    var key: String

    @Argument(help: "The value, or \"-\" for stdin.")
    var value: String?

    @Option(help: "Read the value from this file.", completion: .file())
    var file: String?

    @Option(help: "Restore the value that the key had at this revision.")
    var fromRev: Int64?

    @Option(help: "Attach the key to this lease (hexadecimal ID).")
    var lease = LeaseText(0)

    @Option(
        help: ArgumentHelp(
            "Delete the key after this duration. An existing key must already have a lease.",
            valueName: "time"))
    var ttl: LeaseTTL?

    @Flag(help: "Print the previous key-value pair.")
    var prevKv = false

    @Flag(help: "Keep the value, change the lease.")
    var ignoreValue = false

    @Flag(help: "Keep the lease, change the value.")
    var ignoreLease = false

    @OptionGroup var change: ChangeOptions

    @OptionGroup var waiting: WriteWaitOptions

    @OptionGroup var globals: GlobalOptions

    func validate() throws {
        let sources = [value != nil, file != nil, fromRev != nil, ignoreValue]
        if sources.count(where: { $0 }) > 1 {
            throw ValidationError(
                "a value, --file, --from-rev and --ignore-value are mutually exclusive")
        }
        if let fromRev, fromRev <= 0 { throw ValidationError("--from-rev must be positive") }
        if waiting.wait, ignoreValue {
            throw ValidationError("--wait needs a value; omit it or --ignore-value")
        }
        guard let ttl else { return }
        guard ttl.seconds > 0 else { throw ValidationError("--ttl must be positive, such as 30s") }
        guard lease.id == 0, !ignoreLease else {
            throw ValidationError("--ttl, --lease and --ignore-lease are mutually exclusive")
        }
    }

    func request(value: [UInt8]) -> Etcd.PutRequest {
        var request = Etcd.PutRequest()
        request.key = Data(key.rawBytes)
        request.value = Data(value)
        request.lease = lease.id
        request.prevKv = prevKv
        request.ignoreValue = ignoreValue
        request.ignoreLease = ignoreLease
        return request
    }

    private func readValue(_ client: KVClient) async throws -> [UInt8] {
        if ignoreValue { return [] }
        if let fromRev { return try await pastValue(fromRev, client) }
        return try ValueInput.read(value, file: file) ?? ValueInput.standardInput()
    }

    private func pastValue(_ revision: Int64, _ client: KVClient) async throws -> [UInt8] {
        var request = Etcd.RangeRequest.keys(.key(key.rawBytes))
        request.revision = revision
        let found: Etcd.KeyValue?
        do throws(KVClientError) {
            found = try await client.range(request).kvs.first
        } catch {
            guard error.matches(.compacted) else { throw error }
            // The change history retains manual changes after compaction.
            var reader = try await HistoryReader(client, Subtree(text: key, isKey: true))
            let state = try await reader.state(at: .revision(revision))
            guard state.unknown.isEmpty else {
                throw CommandFailure(
                    "the value of \(key) at revision \(revision) is not retained; kvctl history "
                        + "\(key.shellQuoted) lists the known values")
            }
            found = state.pairs.first
        }
        guard let pair = found else {
            await SlashHint.note(forKey: key.rawBytes, client)
            throw CommandFailure(
                "\(key) did not exist at revision \(revision); kvctl history \(key.shellQuoted) "
                    + "lists its revisions")
        }
        return [UInt8](pair.value)
    }

    /// A permanent key would be deleted when the lease ends. A user who may only write the key cannot
    /// know that, and passes.
    private func checkIsNotPermanent(_ client: KVClient) async throws {
        do throws(KVClientError) {
            guard try await client.get(key.rawBytes)?.lease == 0 else { return }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            return
        }
        let name: String = key.shellQuoted
        throw CommandFailure(
            "\(name) is permanent, and --ttl would delete it later, so nothing was written. For a "
                + "temporary value, run: "
                + globals.connection.suggestion("kvctl put \(name) VALUE --confirm-within TIME")
                + ". To replace it with a key that expires, first run: "
                + globals.connection.suggestion("kvctl del \(name)"))
    }

    func run() async throws {
        let client = try globals.makeClient(reason: change.reason)
        var request = request(value: try await readValue(client))
        // With --ignore-value, the user has asked for nothing but the expiry of the stored value.
        if ttl != nil, !ignoreValue { try await checkIsNotPermanent(client) }
        var wait: WriteWait? = try await WriteWait(
            for: .keys([request.key: request.value]), waiting, waiting.options.begin(), globals)
        let writer = try await ChangeWriter(client, change)
        var granted: Etcd.LeaseGrantResponse?
        if let ttl { granted = try await client.leaseGrant(ttlSeconds: ttl.seconds) }
        request.lease = granted?.id ?? request.lease
        let response: Etcd.PutResponse
        do {
            response = try await writing(check: "kvctl get \(key.shellQuoted)") {
                [request] () throws(KVClientError) in
                try await writer.put(request)
            }
        } catch let error as KVClientError where error.isRequestRejected {
            if let granted { _ = try? await client.leaseRevoke(granted.id) }
            if ignoreValue || ignoreLease { await SlashHint.note(forKey: key.rawBytes, client) }
            throw error
        }
        let printer: Printer = globals.printer.awaitingConfirmation(of: writer)
        if wait?.printsResult != true { Output.write(printer.put(response, granted)) }
        if let granted {
            let command: String = "kvctl lease keep-alive \(LeaseText(granted.id))"
            Output.note(
                "kvctl: the key expires in \(granted.ttl)s unless you run: "
                    + globals.connection.suggestion(command))
        }
        writer.printConfirmationHint(globals)
        noteFileReference()
        await WriteNotes.print(forPutOf: request.key, client)
        try await wait?.run(printer) { $0.put(response, granted) }
    }

    /// Consul and curl read a file for `@NAME`.
    private func noteFileReference() {
        guard let value, value.hasPrefix("@") else { return }
        let path = String(value.dropFirst())
        guard FileIO.withPath(path.rawBytes, { access($0, F_OK) }) == 0 else { return }
        Output.note(
            "kvctl: stored the text \(value.shellQuoted); for the file's content, use --file \(path.shellQuoted)"
        )
    }
}
