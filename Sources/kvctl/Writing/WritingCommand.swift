import ArgumentParser
import Glibc
import KVClient
import MartletChanges
import MartletClientCommand

/// A command that changes keys. It makes a plan, and its context does the rest.
protocol WritingCommand: AsyncParsableCommand {
    var globals: GlobalOptions { get }
    func run(in context: WriteContext) async throws
}

extension WritingCommand {
    func run() async throws {
        let client: KVClient = try globals.makeClient()
        try await run(
            in: WriteContext(
                session: ChangeSession(client, globals), console: Terminal(globals: globals),
                client: client, globals: globals))
    }
}

/// The store and the user of a command.
struct WriteContext {
    /// Formats a command's result.
    typealias Report = (Printer) -> [UInt8]

    let session: ChangeSession
    let console: any CommandConsole
    /// For the waits, and for what only a cluster knows, such as the revision at a time.
    let client: KVClient
    let globals: GlobalOptions

    var store: any KeyStore { session.store }

    /// Guards and writes a plan, prints its result, and waits for its readers.
    ///
    /// - Parameter loop: the time limit of the wait, if that has begun already.
    func carryOut(
        _ plan: ChangePlan, _ settings: WriteSettings, _ options: WriteOptions,
        loop: WaitLoop? = nil,
        preview: (ChangePlan, _ isAsking: Bool) async throws -> Void = { _, _ in },
        approve: () throws -> Void = {}, report: (ChangeResult) throws -> Report
    ) async throws {
        var wait: ReaderWait?
        var format: Report = { _ in [] }
        let result: ChangeResult
        do {
            result = try await session.carryOut(plan, settings, preview: preview) { guarded in
                try approve()
                guard options.waiting.wait else { return }
                wait = try await ReaderWait(
                    for: .written(try await guarded.awaitedValues()), of: options.apps,
                    loop ?? options.waiting.begin(), client, globals)
            } report: { result in
                defer { noteConfirmation(of: result) }
                format = try report(result)
                if wait?.printsResult != true { console.write(format(printer(for: result))) }
                if result.isDryRun, plan.isLiteral { console.note("dry run; nothing was changed") }
            }
        } catch let incomplete as IncompleteChange {
            noteConfirmation(of: incomplete.result)
            throw incomplete
        }
        guard var wait else { return }
        if !plan.conditions.isEmpty {
            wait.wait.goal = .written(try WrittenValues(result.operations))
        }
        try await wait.run(printer(for: result), result: format)
    }

    /// Prints the result of a plan that has no output of its own.
    func printDone(_ result: ChangeResult) {
        guard !result.isDryRun else { return console.note("dry run; nothing was changed") }
        console.write(globals.printer.done("OK", result.response.header))
    }

    func printer(for result: ChangeResult) -> Printer {
        let id: String? = result.confirmation.map { LeaseText.hex($0.lease) }
        return globals.printer.adding(id.map { [("confirmation_id", .string($0))] } ?? [])
    }

    /// Prints what an undo or a rollback would change. JSON output has only the result, so a question
    /// gets its diff on stderr.
    func preview(_ plan: ChangePlan, _ options: PreviewOptions, isDryRun: Bool, isAsking: Bool)
        async throws
    {
        let difference: StateDifference = try await plan.difference(in: store)
        if globals.writeOut != .json || isDryRun {
            let disclosure: Disclosure = try await options.disclosure(store, on: STDOUT_FILENO)
            console.write(globals.printer.disclosing(disclosure).difference(difference))
        }
        guard isAsking, globals.writeOut == .json || !Output.isTerminal(STDOUT_FILENO) else {
            return
        }
        let plain = Printer(format: .simple, isHex: globals.hex)
            .disclosing(try await options.disclosure(store, on: STDERR_FILENO))
        Output.preview(plain.difference(difference))
    }

    private func noteConfirmation(of result: ChangeResult) {
        guard let confirmation = result.confirmation else { return }
        let seconds: Int64 = max((confirmation.deadline - .now).components.seconds, 0)
        console.note(
            "this change will be reverted at \(TimeText.clock(inSeconds: seconds)) unless you run: "
                + console.suggestion("kvctl confirm \(LeaseText(confirmation.lease))"))
    }
}

extension CommandFailure {
    init(_ error: ChangeError) {
        switch error.kind {
        case .usage: self.init(lines: error.lines, status: ExitStatus.usage)
        case .outcomeUnknown(let cause, let check):
            let unknown: CommandFailure = .outcomeUnknown(cause, check: check)
            self.init(lines: unknown.lines + error.lines, status: unknown.status)
        default: self.init(lines: error.lines)
        }
    }
}
