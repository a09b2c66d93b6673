import ArgumentParser
import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// `kvctl txn`.
struct TxnCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "txn", abstract: "Run an atomic transaction.",
        discussion: """
            Reads three sections from stdin, each ended by an empty line: comparisons, operations \
            on success and operations on failure. Lines end in LF or CRLF, and values keep \
            their bytes.

              kvctl txn <<'END'
              mod("flag") = "0"

              put flag "on"

              get flag
              END

            A comparison tests a key's ver, create, mod, val or lease with = != > or <. A \
            transaction without comparisons succeeds. Exits with 0 for either branch; the first \
            output line shows which one ran.
            """)

    /// Each hint costs requests, so only this many comparisons and operations get one.
    private static let maxHints: Int = 8

    @Flag(name: .shortAndLong, help: "Prompt for each section.")
    var interactive = false

    @OptionGroup var change: ChangeOptions

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let request = try readRequest()
        let client = try globals.makeClient(reason: change.reason)
        let writer = try await ChangeWriter(client, change)
        let response = try await writing(check: "kvctl get KEY, for a key that it writes") {
            () throws(KVClientError) in
            try await writer.txn(request)
        }
        Output.write(globals.printer.awaitingConfirmation(of: writer).txn(response))
        writer.printConfirmationHint(globals)
        await printNotes(request, response, client)
    }

    /// Prints the notes of `get`, `put` and `del` for the operations that ran, and hints for the
    /// keys of failed comparisons.
    private func printNotes(
        _ request: Etcd.TxnRequest, _ response: Etcd.TxnResponse, _ client: KVClient
    ) async {
        for compare in response.succeeded ? [] : request.compare.prefix(Self.maxHints) {
            await SlashHint.note(forKey: [UInt8](compare.key), client)
        }
        let operations: [Etcd.RequestOp] = response.succeeded ? request.success : request.failure
        var written: [Data] = []
        for (index, (operation, result)) in zip(operations, response.responses).enumerated() {
            var unmatched: (key: Data, end: Data)?
            switch operation.request {
            case .requestPut(let put):
                written.append(put.key)
                if index < Self.maxHints {
                    await SlashHint.note(afterWriting: [UInt8](put.key), client)
                }
            case .requestRange(let range):
                if result.responseRange.count == 0 { unmatched = (range.key, range.rangeEnd) }
            case .requestDeleteRange(let deletion):
                if result.responseDeleteRange.deleted == 0 {
                    unmatched = (deletion.key, deletion.rangeEnd)
                } else {
                    written.append(deletion.key)
                }
            case .requestTxn, nil: break
            }
            guard index < Self.maxHints, let (key, end) = unmatched else { continue }
            await SlashHint.note(forRange: Self.range([UInt8](key), [UInt8](end)), client)
        }
        await StagedOverrides.warn(of: written, client)
    }

    private static func range(_ key: [UInt8], _ end: [UInt8]) -> KeyRange {
        if end.isEmpty { return .key(key) }
        return end == KeyRange.prefixEnd(key) ? .prefix(key) : .range(key, end)
    }

    private func readRequest() throws(CommandFailure) -> Etcd.TxnRequest {
        var text = TxnText()
        var lines = InputLines()
        if interactive { Output.note(TxnText.Part.compares.prompt) }
        while let part = text.part {
            guard let line = try lines.next() else { break }
            guard !line.contains(0x0d) else {
                throw .usage("stdin has a carriage return within a line; end lines with LF or CRLF")
            }
            guard try text.take(String(rawBytes: line)), interactive else { continue }
            if let next = TxnText.Part(rawValue: part.rawValue + 1) { Output.note(next.prompt) }
        }
        return text.request
    }
}
