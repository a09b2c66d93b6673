import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletRollingCore
import MartletSettings

/// The wait of `put` and `import`: one `ApplicationWait` for each application that reads the values.
///
/// Those only show that the instances run what the store has for them. The wait therefore also
/// checks that the store still has the written values, and that no canary rollout hides them.
struct WriteWait {
    private let readers: ReadingApplications
    private let loop: WaitLoop
    private let globals: GlobalOptions
    /// An application stays here if its instances leave, because the values may have ended them.
    private var waits: [ApplicationWait] = []
    /// The readers that have no instance, as after a scale to zero.
    private var idle: [String] = []
    private var hasBegun: Bool = false
    /// Why the wait has failed, if no application's change has.
    private var obstacle: (any Error)?

    private var client: KVClient { readers.client }
    private var values: WrittenValues { readers.values }

    /// Call this before the write: it fails if a permission is missing. Nil without `--wait`.
    init?(
        for values: WrittenValues, _ options: WriteWaitOptions, _ loop: WaitLoop,
        _ client: KVClient, _ globals: GlobalOptions
    ) async throws {
        guard options.wait else { return nil }
        readers = ReadingApplications(values: values, named: options.apps, client: client)
        self.loop = loop
        self.globals = globals
        waits = try await loop.retrying(readers.checkPermissions)
    }

    /// Whether the command's result belongs into the same JSON object as the outcome.
    var printsResult: Bool { globals.writeOut == .json }

    /// Waits, prints the applications' status, and throws unless the values have arrived.
    ///
    /// - Parameter result: formats the command's result, if `printsResult`.
    mutating func run(_ printer: Printer, result: (Printer) -> [UInt8]) async throws {
        let outcome: RolloutOutcome = await poll()
        var changes: [RollingChange] = []
        for wait in waits { changes.append(await wait.change.explained(client, globals)) }
        let failure: (any Error)? = obstacle ?? failure(outcome, changes)
        if printsResult {
            Output.write(result(printer.adding(json(outcome, changes, failure))))
        } else {
            Output.write(changes.flatMap { $0.textWithTitle(printer) })
        }
        if let failure { throw failure }
        guard !idle.isEmpty else { return }
        Output.note("kvctl: not checked, because no instance is running: \(Words.list(idle))")
    }

    // MARK: - Polling

    private mutating func poll() async -> RolloutOutcome {
        let loop: WaitLoop = loop
        do {
            return try await loop.poll { (try await look(), progress) }
        } catch {
            obstacle = error
            return .failed
        }
    }

    private var progress: String {
        waits.map { "\($0.app.name): \($0.progress)" }.joined(separator: "; ")
    }

    private mutating func look() async throws -> RolloutOutcome? {
        if !hasBegun {
            try await checkCanaries()
            try await findReaders()
            hasBegun = true
        }
        for index in waits.indices { try await waits[index].refresh(readers.client) }
        let outcomes: [RolloutOutcome?] = waits.map(\.outcome)
        if outcomes.contains(.failed) { return .failed }
        if outcomes.contains(.aborted) { return .aborted }
        if outcomes.contains(nil) { return nil }

        // Any of these may have happened during the wait.
        try await checkCanaries()
        try await findReaders()
        guard waits.count == outcomes.count else { return nil }
        let replaced: [Data] = try await values.differences(client)
        guard !replaced.isEmpty else { return .applied }
        obstacle = CommandFailure(
            "the store no longer has what was written to \(list(replaced)); see: "
                + globals.connection.suggestion("kvctl history \(list([replaced[0]]))"))
        return .aborted
    }

    /// Adds the readers that are new. Fails if there is none, or if one of `--app` is missing.
    private mutating func findReaders() async throws {
        idle = []
        for reader in try await readers.read()
        where !waits.contains(where: { $0.app == reader.app }) {
            if try await readers.isIdle(reader.state) {
                idle.append(reader.app.name)
            } else {
                waits.append(reader)
            }
        }
        let missing: ApplicationKeys? = readers.named.first { !waits.map(\.app).contains($0) }
        guard waits.isEmpty || missing != nil else { return }
        let name: String? = (missing?.name ?? idle.first)?.shellQuoted
        let subject: String =
            name.map { "no running instance of \($0)" } ?? "no running application"
        throw CommandFailure(
            "the values are stored, but \(subject) reads \(values.name). Check the names, or start "
                + "one with kvctl run --app \(name ?? "NAME"); --wait covers no other readers")
    }

    /// Fails if some subscribers get a staged value in place of a written one.
    private func checkCanaries() async throws {
        let rollouts = Rollouts(client)
        for entry in try await rollouts.entries() where !entry.rollout.isDraft && !entry.isStopped {
            let hidden: [Data] = try await rollouts.keysDifferingFromStable(
                values.select(entry.values, by: Rollouts.stableKey))
            guard !hidden.isEmpty else { continue }
            let prefix: String = String(rawBytes: entry.rollout.prefix).shellQuoted
            throw CommandFailure(
                "the values are stored, but a canary rollout hides \(list(hidden)): its subscribers "
                    + "(\(entry.rollout.target)) keep the staged value. Repeat this command once "
                    + "its author has promoted it, or discard the staged values: "
                    + globals.connection.suggestion("kvctl rollout abort \(prefix)"))
        }
    }

    private func list(_ keys: [Data]) -> String {
        Words.list(keys.map { String(rawBytes: $0).shellQuoted })
    }

    // MARK: - The result

    /// An application that is still changing has no outcome, unless the time is over.
    private func outcome(of wait: ApplicationWait, _ overall: RolloutOutcome) -> RolloutOutcome? {
        wait.outcome ?? (overall == .timedOut ? .timedOut : nil)
    }

    private func failure(_ overall: RolloutOutcome, _ changes: [RollingChange]) -> CommandFailure? {
        guard overall != .applied else { return nil }
        let lines: [String] = zip(waits, changes).compactMap { wait, change in
            outcome(of: wait, overall).flatMap { change.failure(of: $0, limit: loop.limit) }
                .map { "\(change.name): \($0.text)" }
        }
        return CommandFailure(
            lines: lines.isEmpty ? ["timed out after \(loop.limit); the values are stored"] : lines,
            status: overall == .timedOut ? ExitStatus.timedOut : ExitStatus.failure)
    }

    private func json(
        _ overall: RolloutOutcome, _ changes: [RollingChange], _ failure: (any Error)?
    )
        -> [(String, JSON)]
    {
        let apps: [JSON] = zip(waits, changes).map { $1.json(outcome: outcome(of: $0, overall)) }
        let cause: String? = failure.map { ($0 as? CommandFailure)?.text ?? "\($0)" }
        return [("outcome", .string(overall.rawValue)), ("apps", .array(apps))]
            + (idle.isEmpty ? [] : [("unchecked", .array(idle.map { .string($0) }))])
            + (cause.map { [("failure", .string($0))] } ?? [])
    }
}
