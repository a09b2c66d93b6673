import ArgumentParser
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl readers`.
struct ReadersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "readers",
        abstract: "Show which readers run the current values, and which keys the others lack.",
        discussion: """
            Readers are the instances of kvctl run --app, run and watch with --as, agents, and Swift \
            providers with a name. For a key, it also shows the value that each one runs.

            With --wait, exits with 0 once all run the values, with 1 if one rejects them or nothing \
            reads them, and with 4 if the time runs out.

              kvctl readers /shop/limit
              kvctl readers /shop/ --wait --timeout 5m
              kvctl readers --forget web-3
            """)

    @Argument(help: ArgumentHelp("The key or key prefix (default: all keys).", valueName: "key"))
    var key: String?

    @Option(
        name: .customLong("app"),
        help: ArgumentHelp(
            "Only the instances of this application. Can be repeated.", valueName: "name"))
    var apps: [ApplicationKeys] = []

    @OptionGroup var waiting: WaitOptions

    @Option(
        help: ArgumentHelp(
            "Forget the lost readers of this name, which are gone for good. Can be repeated.",
            valueName: "name"))
    var forget: [String] = []

    @Flag(help: "Forget all lost readers of the key or prefix.")
    var forgetAll: Bool = false

    @OptionGroup var globals: GlobalOptions

    func validate() throws {
        guard key != "" else { throw ValidationError("the key is empty; for all keys, omit it") }
        guard [waiting.wait, !forget.isEmpty, forgetAll].count(where: \.self) <= 1 else {
            throw ValidationError("give only one of --wait, --forget and --forget-all")
        }
        guard key != nil || apps.count == 1 || !waiting.wait else {
            throw ValidationError("--wait needs a key, a prefix or one --app")
        }
    }

    private var scope: KeyScope { .ranges(Subtree(text: key ?? "").ranges) }

    private func isSelected(_ report: ReaderReport) -> Bool {
        apps.isEmpty || apps.contains { $0.name == report.identity.app }
    }

    func run() async throws {
        let client: KVClient = try globals.makeClient()
        guard waiting.wait else {
            let records: ReaderRecords = try await read(client)
            if forgetAll || !forget.isEmpty {
                return try await forgetLostReaders(in: records, client)
            }
            let readers: [Reader] = try await show(records, [], client)
            guard globals.writeOut != .json else { return }
            if let notice = Reader.lossNotice(readers, globals) { Output.note("kvctl: \(notice)") }
            guard readers.isEmpty else { return }
            Output.note("kvctl: no reader reports" + (key.map { " on \($0.shellQuoted)" } ?? ""))
            if let key { await SlashHint.note(for: key.rawBytes, client) }
            return
        }
        var wait = try await ReaderWait(
            for: key.map { .current(scope, name: $0.shellQuoted) } ?? .application, of: apps,
            waiting.begin(), client, globals)
        if key == nil { try apps[0].checkExists(wait.records.applications[apps[0].name]) }
        let result: ReaderWait.Result = await wait.run()
        do {
            try await show(wait.records, wait.json(result), client)
        } catch let error as KVClientError where result.failure != nil {
            Output.printError("\(error)")
        }
        try wait.finish(result)
    }

    private func read(_ client: KVClient) async throws -> ReaderRecords {
        var records = ReaderRecords()
        let denied: [KeyRange] = try await client.complete(&records)
            .filter { $0 != ReaderRecords.rolloutRange }
        guard !denied.isEmpty else { return records }
        let prefixes: String = denied.map(\.start.quoted).joined(separator: " and ")
        guard denied.count == 1 else {
            throw CommandFailure("the readers are unknown without permission to read \(prefixes)")
        }
        Output.note("kvctl: some readers are omitted without permission to read \(prefixes)")
        return records
    }

    @discardableResult
    private func show(_ records: ReaderRecords, _ members: [(String, JSON)], _ client: KVClient)
        async throws -> [Reader]
    {
        var view = try await ReaderView(of: scope, client)
        view.detailedKey = key.map { Data($0.rawBytes) }
        var readers: [Reader] = try await view.readers(records.allReports.filter(isSelected))
        // The argument is only a prefix, unless somebody has such a key.
        let isKey: Bool = readers.contains { reader in
            if case .present = reader.value { return true }
            return reader.overriddenBy != nil || reader.lacks.contains { $0 == view.detailedKey }
        }
        var isSecret: Bool = true
        if isKey, let key = view.detailedKey {
            isSecret = try await Disclosure.ofUnmarkedKeys(client).treatment(key) != .shown
        } else {
            for index in readers.indices { readers[index].value = nil }
        }
        let printer: Printer = globals.printer
        let list: JSON = .array(readers.map { $0.json(globals, isSecret: isSecret) })
        Output.write(
            printer.format == .json
                ? printer.jsonLine(.object([("readers", list)] + members))
                : printer.readers(readers, isSecret: isSecret))
        return readers
    }

    private func forgetLostReaders(in records: ReaderRecords, _ client: KVClient) async throws {
        let lost: [ReaderReport] = records.lostReports.filter {
            isSelected($0) && !scope.parts(in: $0.range).isEmpty
                && (forgetAll || forget.contains($0.identity.name))
        }
        let names: [String] = Set(lost.map(\.identity.name)).sorted()
        if let unknown = forget.first(where: { !names.contains($0) }) {
            throw CommandFailure(
                "no lost reader is named \(unknown.shellQuoted), so none was forgotten; see: "
                    + globals.connection.suggestion("kvctl readers"))
        }
        do throws(KVClientError) {
            for lease in records.traceLeases(of: lost) { try await client.release(lease: lease) }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            throw CommandFailure(
                "forgetting a reader needs write permission under martlet/instances/NAME/, and for an "
                    + "instance under martlet/apps/APP/: \(error)")
        }
        Output.write(
            globals.printer.result(
                "forgot \(Words.count(names.count, "reader"))",
                [("forgotten", .array(names.map(JSON.string)))]))
    }
}
