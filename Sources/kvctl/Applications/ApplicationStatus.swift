import KVClient
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletRollingCore

/// `kvctl rollout status --app`: shows a rolling change, and with `--wait` waits for its outcome.
struct ApplicationStatus {
    let app: ApplicationKeys
    let globals: GlobalOptions

    func show(_ client: KVClient) async throws {
        let records = try await ReaderRecords(of: [app.all], in: client)
        try app.checkExists(records.applications[app.name])
        let lost: [Reader] = Reader.lost(in: records)
        let change = RollingChange(
            name: app.name, state: records.applications[app.name] ?? Application())
        write(
            await change.explained(client, globals),
            lost.isEmpty ? [] : [("lost", .array(lost.map { $0.json(globals) }))])
        if globals.writeOut != .json, let notice = Reader.lossNotice(lost, globals) {
            Output.write(TerminalLines.bytes([notice]))
        }
    }

    func wait(_ loop: WaitLoop, _ client: KVClient) async throws {
        var wait = try await ReaderWait(for: .application, of: [app], loop, client, globals)
        try app.checkExists(wait.records.applications[app.name])
        let result: ReaderWait.Result = await wait.run()
        if let change = result.changes.first?.change {
            // The change has the cause of its own stop.
            write(
                change,
                wait.json(result).filter { $0.0 != "failure" || change.state.stopReason == nil })
        }
        try wait.finish(result)
    }

    private func write(_ change: RollingChange, _ members: [(String, JSON)]) {
        let printer: Printer = globals.printer
        Output.write(
            printer.format == .json
                ? printer.adding(members).jsonLine(change.json()) : change.text(printer))
    }
}
