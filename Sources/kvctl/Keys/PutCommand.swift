import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// The arguments of a put, as a command and in a transaction.
struct PutArguments: ParsableArguments {
    @Argument(help: "The key.")
    var key: String

    @Argument(help: "The value, or \"-\" for stdin.")
    var value: String?

    @Option(help: "Attach the key to this lease (hexadecimal ID).")
    var lease: LeaseText = LeaseText(0)

    @Flag(help: "Print the previous key-value pair.")
    var prevKv: Bool = false

    @Flag(help: "Keep the value, change the lease.")
    var ignoreValue: Bool = false

    @Flag(help: "Keep the lease, change the value.")
    var ignoreLease: Bool = false

    /// - Parameter content: nil with `--ignore-value`.
    func operation(_ content: [UInt8]?) -> KeyOperation {
        var put: KeyOperation = .put(key.rawBytes, content.map { PlannedValue(Data($0)) })
        put.lease = lease.id
        put.keepsLease = ignoreLease
        put.returnsPrevious = prevKv
        return put
    }
}

/// `kvctl put`.
struct PutCommand: WritingCommand {
    static let configuration = CommandConfiguration(
        commandName: "put", abstract: "Write a key.",
        discussion: """
            The value comes from the second argument, from --file, or from stdin if the argument \
            is "-" or omitted. Put "--" before a value that starts with "-". Empty stdin or an \
            empty file is an error; write an empty value as "".

              kvctl put KEY VALUE
              kvctl put KEY VALUE -m "more traffic" --wait
              kvctl put KEY --file photo.png
              tar c dir | kvctl put KEY -
              kvctl put KEY VALUE --ttl 10m   # deleted after ten minutes
              kvctl put KEY --from-rev 1234   # an earlier value; see kvctl history KEY

            \(WriteOptions.discussion)
            """)

    @OptionGroup var put: PutArguments

    @Option(help: "Read the value from this file.", completion: .file())
    var file: String?

    @Option(help: "Restore the value that the key had at this revision.")
    var fromRev: Int64?

    @Option(
        help: ArgumentHelp(
            "Delete the key after this duration. An existing key must already have a lease.",
            valueName: "time"))
    var ttl: LeaseTTL?

    @OptionGroup var options: WriteOptions

    @OptionGroup var globals: GlobalOptions

    private var key: String { put.key }

    func validate() throws {
        let sources: [Bool] = [put.value != nil, file != nil, fromRev != nil, put.ignoreValue]
        if sources.count(where: { $0 }) > 1 {
            throw ValidationError(
                "a value, --file, --from-rev and --ignore-value are mutually exclusive")
        }
        if let fromRev, fromRev <= 0 { throw ValidationError("--from-rev must be positive") }
        if options.waiting.wait, put.ignoreValue {
            throw ValidationError("--wait needs a value; omit it or --ignore-value")
        }
        guard let ttl else { return }
        guard ttl.seconds > 0 else { throw ValidationError("--ttl must be positive, such as 30s") }
        guard put.lease.id == 0, !put.ignoreLease else {
            throw ValidationError("--ttl, --lease and --ignore-lease are mutually exclusive")
        }
    }

    func run(in context: WriteContext) async throws {
        var plan = ChangePlan(literal: [put.operation(try await readValue(context))])
        plan.ttlSeconds = ttl?.seconds
        plan.check = "kvctl get \(key.shellQuoted)"
        do {
            try await context.carryOut(plan, options.settings(), options) { result in
                note(result.grant, context.console)
                var response: Etcd.PutResponse = result.response.responses[0].responsePut
                response.header = result.response.header
                return { $0.put(response, result.grant) }
            }
        } catch let error as KVClientError where error.isRequestRejected {
            if put.ignoreValue || put.ignoreLease { await noteSlip(context) }
            throw error
        }
    }

    private func readValue(_ context: WriteContext) async throws -> [UInt8]? {
        if put.ignoreValue { return nil }
        guard let fromRev else {
            return try ValueInput.read(put.value ?? "-", file: file, input: context.console.input)
        }
        var reader = try await HistoryReader(context.session, Subtree(text: key, isKey: true))
        let state: PastState = try await reader.state(at: fromRev)
        let history: String = "kvctl history \(key.shellQuoted)"
        guard state.unknown.isEmpty else {
            throw CommandFailure(
                "the value of \(key) at revision \(fromRev) is not retained; \(history) lists the "
                    + "known values")
        }
        guard let pair = state.pairs.first else {
            await noteSlip(context)
            throw CommandFailure(
                "\(key) did not exist at revision \(fromRev); \(history) lists its revisions")
        }
        return [UInt8](pair.value)
    }

    private func noteSlip(_ context: WriteContext) async {
        let hints = SlashHint(context.store)
        context.session.note(hint: await hints.hint(forKey: key.rawBytes, directoryAdvice: nil))
    }

    private func note(_ grant: Etcd.LeaseGrantResponse?, _ console: any CommandConsole) {
        if let grant {
            console.note(
                "the key expires in \(grant.ttl)s unless you run: "
                    + console.suggestion("kvctl lease keep-alive \(LeaseText(grant.id))"))
        }
        // Consul and curl read a file for `@NAME`.
        guard let value = put.value, value.hasPrefix("@"),
            case let path = String(value.dropFirst()),
            FileIO.withPath(path.rawBytes, { access($0, F_OK) }) == 0
        else { return }
        console.note(
            "stored the text \(value.shellQuoted); for the file's content, use --file \(path.shellQuoted)"
        )
    }
}
