import ArgumentParser
import ClientCommand
import KVClient
import Settings

/// `kvctl txn`.
struct TxnCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "txn", abstract: "Run an atomic transaction.",
        discussion: """
            Reads three sections from stdin, each ended by an empty line: comparisons, operations \
            on success and operations on failure. The input may be UTF-8 or UTF-16, with Windows \
            or Unix line endings.

              kvctl txn <<'END'
              mod("flag") = "0"

              put flag "on"

              get flag
              END

            A comparison tests a key's ver, create, mod, val or lease with = != > or <. A \
            transaction without comparisons succeeds. Exits with 0 for either branch; the first \
            output line shows which one ran.
            """)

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
    }

    private func readRequest() throws(CommandFailure) -> Etcd.TxnRequest {
        var text = TxnText()
        var lines = TextLines.standardInput()
        if interactive { Output.note(TxnText.Part.compares.prompt) }
        while let part = text.part {
            guard let line = try lines.next() else { break }
            guard try text.take(String(rawBytes: line)), interactive else { continue }
            if let next = TxnText.Part(rawValue: part.rawValue + 1) { Output.note(next.prompt) }
        }
        return text.request
    }
}
