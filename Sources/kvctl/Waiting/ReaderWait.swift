import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletJSONCoding
import MartletRollingCore
import MartletSettings

/// Runs a `ValueWait` against the cluster, and words its result.
struct ReaderWait {
    struct Result {
        let outcome: WaitOutcome
        /// Each with its own outcome. One that is still changing has none, unless the time is over.
        let changes: [(change: RollingChange, outcome: WaitOutcome?)]
        let failure: (any Error)?

        var failureText: String? { failure.map { ($0 as? CommandFailure)?.text ?? "\($0)" } }
    }

    var wait: ValueWait
    private let feed: RecordFeed
    private let loop: WaitLoop
    private let client: KVClient
    private let globals: GlobalOptions
    /// The optional ranges that the user may not read.
    private var denied: Set<KeyRange> = []
    private var paces: [String: TurnPace] = [:]

    /// Reads the records. Before a write, it also checks the permissions.
    ///
    /// - Parameter apps: the only applications to wait for; empty for all readers.
    init(
        for goal: ValueWait.Goal, of apps: [ApplicationKeys], _ loop: WaitLoop, _ client: KVClient,
        _ globals: GlobalOptions, feed shared: RecordFeed? = nil
    ) async throws {
        let feed: RecordFeed = shared ?? RecordFeed(client)
        self.feed = feed
        self.loop = loop
        self.client = client
        self.globals = globals
        wait = ValueWait(
            for: goal, of: apps.map(\.name), client, suggestion: globals.connection.suggestion)
        let values: WrittenValues? = if case .written(let values) = goal { values } else { nil }
        func require(_ remedy: String = "", _ read: () async throws -> Void) async throws {
            do {
                try await loop.retrying(read)
            } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
                let effect: String = values == nil ? "" : ", so nothing was written"
                throw CommandFailure("--wait lacks a permission\(effect): \(error)\(remedy)")
            }
        }
        let all: [KeyRange] = [ReaderRecords.applicationRange, ReaderRecords.statusRange]
        for range in apps.isEmpty ? all : apps.map(\.all) {
            try await require(apps.isEmpty ? ". To wait only for some applications, use --app" : "")
            {
                try await feed.follow(range)
            }
        }
        if case .application = goal { return }
        try await require { try await feed.follow(ReaderRecords.rolloutRange) }
        guard let values else { return }
        // A user who may only write is found by the first keys.
        try await require {
            try await client.checkPermissions(for: values.ranges.prefix(8).map { .get($0) })
        }
        wait.expect(feed.records)
    }

    var records: ReaderRecords { feed.records }

    // MARK: - Waiting

    /// Waits, and reports the progress on stderr.
    mutating func run() async -> Result {
        let loop: WaitLoop = loop
        var outcome: WaitOutcome = .failed
        var obstacle: (any Error)?
        do {
            outcome = try await loop.follow(feed) { (try await step(), wait.progress) }
            obstacle = wait.obstacle.map(CommandFailure.init)
        } catch {
            obstacle = error
        }
        var changes: [(change: RollingChange, outcome: WaitOutcome?)] = []
        for app in wait.applications {
            var change = RollingChange(name: app.name, state: app.state)
            change.unchecked = app.unchecked
            changes.append(
                (
                    await change.explained(client, globals),
                    app.outcome ?? (outcome == .timedOut ? outcome : nil)
                ))
        }
        return Result(
            outcome: outcome, changes: changes, failure: obstacle ?? failure(outcome, changes))
    }

    private mutating func step() async throws -> WaitOutcome? {
        if case .application = wait.goal { try await followCanaries() }
        let outcome: WaitOutcome? = try await wait.step(read: feed.read)
        for app in wait.applications {
            paces[app.name, default: TurnPace()].observe(app.name, app.state, loop)
        }
        guard outcome == .applied, let revision = wait.revision,
            try await RevertCheck(unwrittenRanges, client).isChangeReverted(after: revision)
        else { return outcome }
        wait.abort(
            "an unconfirmed change was reverted; see kvctl history, and write the values again")
        return .aborted
    }

    /// The awaited keys, unless the command has written them, and so knows their values.
    private var unwrittenRanges: [KeyRange] {
        switch wait.goal {
        case .written, .reverted: []
        case .current(let scope, _): scope.parts(in: .prefix([]))
        case .application:
            Set(wait.applications.flatMap(\.state.statuses).flatMap { $0.prefixes ?? [] }).map {
                .prefix([UInt8]($0))
            }
        }
    }

    /// An application's wait needs no permission for the rollouts, and the statuses only during one.
    private mutating func followCanaries() async throws {
        for range in [ReaderRecords.rolloutRange, ReaderRecords.statusRange] {
            if !denied.contains(range),
                try await ifPermitted({ try await feed.follow(range) }) == nil
            {
                denied.insert(range)
                Output.note(
                    "kvctl: canaries are not checked without permission to read \(range.start.quoted)"
                )
            }
            guard !feed.records.rollouts.isEmpty else { return }
        }
    }

    private func failure(
        _ outcome: WaitOutcome, _ changes: [(change: RollingChange, outcome: WaitOutcome?)]
    ) -> CommandFailure? {
        guard outcome != .applied else { return nil }
        var lines: [String] = changes.compactMap { change, outcome in
            outcome.flatMap { change.failure(of: $0, limit: loop.limit) }.map {
                "\(change.name): \($0)"
            }
        }
        let rejections: [Reader] = wait.readers.filter { $0.state == .rejected }
        if let first = rejections.first {
            lines.append(
                "the values are stored, but have failed on \(Words.list(rejections.map(\.name))) "
                    + "(\(first.cause)); correct the values, or that reader")
        } else if outcome == .timedOut, !wait.pending.isEmpty {
            lines.append(
                "timed out after \(loop.limit); the values are stored, but have not reached "
                    + Words.list(wait.pending)
                    + (wait.readers.isEmpty ? "" : ". To wait only for an application, use --app"))
        }
        return CommandFailure(
            lines: lines.isEmpty ? ["timed out after \(loop.limit); the values are stored"] : lines,
            status: outcome == .timedOut ? ExitStatus.timedOut : ExitStatus.failure)
    }

    // MARK: - The result

    /// Whether the command's result belongs into the same JSON object as the outcome.
    var printsResult: Bool { globals.writeOut == .json }

    /// Waits after a write, prints the readers' status, and throws unless the values have arrived.
    ///
    /// - Parameter format: formats the command's result, if `printsResult`.
    mutating func run(_ printer: Printer, result format: (Printer) -> [UInt8]) async throws {
        let result: Result = await run()
        if printsResult {
            let apps: [JSON] = result.changes.map { $0.json(outcome: $1) }
            let others: [JSON] = wait.readers.map { $0.json(globals) }
            let members: [(String, JSON)] =
                [("apps", .array(apps))] + (others.isEmpty ? [] : [("subscribers", .array(others))])
            Output.write(format(printer.adding(json(result) + members)))
        } else {
            Output.write(
                result.changes.flatMap { $0.change.title(printer) + $0.change.text(printer) }
                    + printer.readers(wait.readers))
        }
        try finish(result)
    }

    /// What every wait adds to its command's JSON.
    func json(_ result: Result) -> [(String, JSON)] {
        var members: [(String, JSON)] = [("outcome", .string(result.outcome.rawValue))]
        let lists: [(name: String, items: [JSON])] = [
            ("lost", wait.lost.map { $0.json(globals) }),
            ("unchecked", wait.omissions.flatMap(\.names).map(JSON.string)),
        ]
        for (name, items) in lists where !items.isEmpty { members.append((name, .array(items))) }
        if let cause = result.failureText { members.append(("failure", .string(cause))) }
        return members
    }

    /// Names the readers that were not checked, and throws unless the values have arrived.
    func finish(_ result: Result) throws {
        if wait.obstacle?.kind != .secret, let notice = Reader.lossNotice(wait.lost, globals) {
            Output.note("kvctl: warning: \(notice)")
        }
        if let failure = result.failure { throw failure }
        for (cause, names) in wait.omissions {
            Output.note("kvctl: not checked, because \(cause): \(Words.list(names))")
        }
    }
}
