import ArgumentParser
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// `kvctl txn`.
struct TxnCommand: WritingCommand {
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
            output line shows which one ran. Input that is empty, or that could never run, is an error.

            \(WriteOptions.discussion) It also exits with 1 if the branch that ran has no write.
            """)

    @Flag(name: .shortAndLong, help: "Prompt for each section.")
    var interactive: Bool = false

    @OptionGroup var consent: ConsentOption

    @OptionGroup var options: WriteOptions

    @OptionGroup var globals: GlobalOptions

    func run(in context: WriteContext) async throws {
        var plan: ChangePlan = try readPlan(from: context.console.input)
        plan.check = "kvctl get KEY, for a key that it writes"
        try await context.carryOut(plan, options.settings(nil, consent), options) { result in
            guard options.waiting.wait, try WrittenValues(result.operations).ranges.isEmpty else {
                return { $0.txn(result.response) }
            }
            context.console.write(globals.printer.txn(result.response))
            throw CommandFailure(
                "the branch that ran has no write, so there is nothing to wait for")
        }
    }

    private func readPlan(from input: Int32) throws(CommandFailure) -> ChangePlan {
        var text = TxnText()
        var lines = InputLines(input)
        // Somebody who types the transaction ends it with its third section.
        let isTyped: Bool = interactive || Output.isTerminal(input)
        if interactive { Output.note(TxnText.Part.compares.prompt) }
        while text.part != nil || !isTyped, let line = try lines.next() {
            if try text.take(String(rawBytes: line)), interactive, let next = text.part {
                Output.note(next.prompt)
            }
        }
        return try text.plan()
    }
}
