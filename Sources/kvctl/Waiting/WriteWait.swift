import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletRollingCore
import MartletSettings

/// The `--wait` of every command that writes values.
///
/// It awaits the `ReaderView` of the written keys. The instances of an application share a verdict
/// besides, so an `ApplicationWait` awaits them together. The wait also checks that the store still
/// has the written values, and that no canary rollout hides them.
struct WriteWait {
    private var readers: ReaderSearch
    private let loop: WaitLoop
    private let globals: GlobalOptions
    /// An application stays here if its instances leave, because the values may have ended them.
    private var waits: [ApplicationWait] = []
    /// The readers that have no instance, as after a scale to zero.
    private var idle: [String] = []
    /// The values right after the write; nil until the wait has begun.
    private var view: ReaderView?
    /// The readers outside of applications.
    private var subscribers: [Reader] = []
    private var departures: Departures = Departures()
    private var lost: [Reader] = []
    private var hasBegun: Bool = false
    /// Why the wait has failed, if no application's change has.
    private var obstacle: (any Error)?

    private var client: KVClient { readers.client }
    /// A transaction narrows them to the branch that ran.
    var values: WrittenValues {
        get { readers.values }
        set { readers.values = newValue }
    }

    /// Call this before the write: it fails if a permission is missing.
    ///
    /// - Parameter apps: the only applications to wait for; empty for all readers.
    init(
        for values: WrittenValues, of apps: [ApplicationKeys], _ loop: WaitLoop, _ client: KVClient,
        _ globals: GlobalOptions
    ) async throws {
        readers = ReaderSearch(values: values, named: apps, client: client)
        self.loop = loop
        self.globals = globals
        waits = try await loop.retrying(readers.checkPermissions)
        let present: [String: Int] = Self.processCounts(
            try await loop.retrying(readers.readSubscribers))
        departures.observe(present: present, pending: Set(present.keys))
    }

    private static func processCounts(_ reports: [ReaderReport]) -> [String: Int] {
        Departures.processCounts(reports.map { ($0.identity.name, $0.label) })
    }

    /// Whether the command's result belongs into the same JSON object as the outcome.
    var printsResult: Bool { globals.writeOut == .json }

    /// Waits, prints the readers' status, and throws unless the values have arrived.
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
            Output.write(
                changes.flatMap { $0.title(printer) + $0.text(printer) }
                    + printer.readers(subscribers))
        }
        for notice in lost.compactMap(\.lossNotice) { Output.note("kvctl: warning: \(notice)") }
        if let failure { throw failure }
        let omissions: [(cause: String, names: [String])] = [
            ("no instance is running", idle), ("they have left", departures.names),
            ("their values are unknown", names(in: .unknown)),
        ]
        for (cause, names) in omissions where !names.isEmpty {
            Output.note("kvctl: not checked, because \(cause): \(Words.list(names))")
        }
    }

    private func names(in states: Reader.State...) -> [String] {
        subscribers.filter { states.contains($0.state) }.map(\.name)
    }

    /// A subscriber that still has staged values is about to get the stable ones.
    private var pending: [String] { names(in: .pending, .staged) }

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
        var parts: [String] = waits.map { "\($0.app.name): \($0.progress)" }
        if !subscribers.isEmpty {
            let total: String = Words.count(subscribers.count, "subscriber")
            parts.append("\(names(in: .upToDate).count) of \(total) up to date")
        }
        if !pending.isEmpty { parts.append("pending: \(Words.list(pending))") }
        if departures.isAwaitingReturn { parts.append("gone: \(Words.list(departures.names))") }
        return parts.joined(separator: "; ")
    }

    private mutating func look() async throws -> RolloutOutcome? {
        if view == nil {
            try await checkCanaries()
            view = try await ReaderView(of: values.scope, client, globals)
        }
        try await refreshSubscribers()
        if !hasBegun {
            try await findReaders()
            hasBegun = true
        }
        for index in waits.indices { try await waits[index].refresh(readers.client, loop) }
        let outcomes: [RolloutOutcome?] = waits.map(\.outcome)
        if outcomes.contains(.failed) || !names(in: .rejected).isEmpty { return .failed }
        if outcomes.contains(.aborted) { return .aborted }
        if outcomes.contains(nil) || !pending.isEmpty || departures.isAwaitingReturn { return nil }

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

    private mutating func refreshSubscribers() async throws {
        let reports: [ReaderReport] = try await readers.readSubscribers()
        subscribers = try await view?.readers(reports) ?? []
        departures.observe(present: Self.processCounts(reports), pending: Set(pending))
    }

    /// Adds the applications that are new. Fails if there is no reader, or if one of `--app` is missing.
    private mutating func findReaders() async throws {
        let (apps, vanished) = try await readers.read()
        lost = try await view?.readers(vanished) ?? []
        idle = []
        for reader in apps where !waits.contains(where: { $0.app == reader.app }) {
            if try await readers.isIdle(reader.state) {
                idle.append(reader.app.name)
            } else {
                waits.append(reader)
            }
        }
        let missing: ApplicationKeys? = readers.named.first { !waits.map(\.app).contains($0) }
        let hasReader: Bool = !waits.isEmpty || !subscribers.isEmpty || departures.isAwaitingReturn
        guard !hasReader || missing != nil else { return }
        let name: String? = (missing?.name ?? idle.first)?.shellQuoted
        let subject: String =
            name.map { "no running instance of \($0)" } ?? "no running application or subscriber"
        throw CommandFailure(
            "the values are stored, but \(subject) reads \(values.name). Check the names, or start "
                + "one with kvctl run --app \(name ?? "NAME")")
    }

    /// Fails if some subscribers get a staged value in place of a written one.
    private func checkCanaries() async throws {
        let scope: KeyScope = values.scope
        for entry in try await client.rollouts() where !entry.rollout.isDraft && !entry.isStopped {
            let hidden: [Data] = try await client.keysDifferingFromStable(
                entry.values.filter { scope.contains(StoredRollout.stableKey($0)) })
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
        var lines: [String] = zip(waits, changes).compactMap { wait, change in
            outcome(of: wait, overall).flatMap { change.failure(of: $0, limit: loop.limit) }
                .map { "\(change.name): \($0.text)" }
        }
        let rejections: [Reader] = subscribers.filter { $0.state == .rejected }
        if let first = rejections.first {
            lines.append(
                "the values are stored, but have failed on \(Words.list(rejections.map(\.name))) "
                    + "(\(first.cause)); correct the values, or that reader")
        } else if overall == .timedOut, !pending.isEmpty {
            lines.append(
                "timed out after \(loop.limit); the values are stored, but have not reached "
                    + "\(Words.list(pending)). To wait only for an application, use --app")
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
        let unchecked: [JSON] = (idle + departures.names + names(in: .unknown)).map(JSON.string)
        var members: [(String, JSON)] = [
            ("outcome", .string(overall.rawValue)), ("apps", .array(apps)),
        ]
        let lists: [(name: String, items: [JSON])] = [
            ("subscribers", subscribers.map(\.json)), ("lost", lost.map(\.json)),
            ("unchecked", unchecked),
        ]
        for (name, items) in lists where !items.isEmpty { members.append((name, .array(items))) }
        if let cause { members.append(("failure", .string(cause))) }
        return members
    }
}
