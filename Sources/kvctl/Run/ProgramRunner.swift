import ClientCommand
import KVClient
import Settings

/// Keeps one program running with the latest configuration that works.
struct ProgramRunner {
    private typealias Content = Delivery.Content

    /// A state, and what the program sees of it.
    private struct Version {
        var state: ConfigurationState
        let content: Content
    }

    private let options: RunCommand
    private let source: ConfigurationSource
    private let supervisor: Supervisor
    private let registration: KeyRegistration?
    private let recorder: OutcomeRecorder
    private let events: ProgramEvents
    private var delivery: Delivery

    private var exit: Task<Int32, Never> = Task { ExitStatus.failure }
    private var starts: Int = 0
    private var changes: Int = 0
    /// Whether the program has run for the minimum uptime with its current version.
    private var isProven: Bool = false
    /// Whether the running process has received the reload signal.
    private var wasSignalled: Bool = false
    /// The last version that has run for the minimum uptime, or else the first one that ran.
    private var previous: Version?
    /// The content with which the program has failed. It is not tried twice in a row.
    private var rejected: (content: Content, reason: String)?

    init(
        _ options: RunCommand, _ client: KVClient, _ source: ConfigurationSource,
        _ supervisor: Supervisor
    ) {
        self.options = options
        self.source = source
        self.supervisor = supervisor
        registration =
            options.registration.put.isEmpty ? nil : KeyRegistration(client, options.registration)
        events = ProgramEvents(debounce: options.debounce?.duration)
        recorder = OutcomeRecorder(source)
        delivery = Delivery(options.delivery, setsEnvironment: !options.noVariables)
    }

    /// Runs until the program exits, and returns its exit code.
    mutating func run() async throws -> Int32 {
        let follower = Task { [events, source] in await events.follow(source) }
        defer { follower.cancel() }
        let result: Result<Int32, any Error>
        do {
            let first: Version = try await firstVersion()
            if options.once { follower.cancel() }
            result = .success(try await runRegistered(first))
        } catch {
            result = .failure(error)
        }
        await registration?.end()
        await recorder.finish()
        return try result.get()
    }

    // MARK: - Startup

    private mutating func firstVersion() async throws -> Version {
        for await event in events.stream {
            switch event {
            case .changed:
                guard let state = events.takeState() else { continue }
                await source.noteEmptyPrefixes(of: state)
                do throws(CommandFailure) {
                    return try version(of: state)
                } catch {
                    recorder.record(.failed(error.text, state))
                    guard !options.once, let cached = cachedVersion(error.text) else { throw error }
                    return cached
                }
            case .interrupted(let error):
                if let cached = cachedVersion("\(error)") { return cached }
                if options.once { throw error }
                Output.printError("\(error); the program starts when the cluster is reachable")
            case .rejected(let error): throw error
            case .exited, .survived: preconditionFailure("the program has not started")
            }
        }
        throw CancellationError()
    }

    private mutating func cachedVersion(_ cause: String) -> Version? {
        guard let path = source.cache?.path, let state = source.cachedState(),
            let version = try? version(of: state)
        else { return nil }
        Output.printError("\(cause); starting with the values in \(path)")
        return version
    }

    private mutating func version(of state: ConfigurationState) throws(CommandFailure) -> Version {
        guard options.allowEmpty || !state.isEmpty else {
            let names = state.prefixes.map { String(rawBytes: $0.prefix).shellQuoted }
            throw CommandFailure(
                "no key starts with \(names.joined(separator: " or ")); import the configuration, "
                    + "or add --allow-empty")
        }
        return Version(state: state, content: try delivery.render(state.prefixes))
    }

    private mutating func runRegistered(_ first: Version) async throws -> Int32 {
        do throws(CommandFailure) {
            try write(first.content)
        } catch {
            recorder.record(.failed(error.text, first.state))
            throw error
        }
        guard let registration else { return try await keepRunning(first) }
        if first.state.revision != nil {
            // An outage must not prevent the start, but a missing permission does.
            do throws(KVClientError) {
                try await registration.start()
            } catch {
                guard error.isRetryable else { throw error }
            }
        }
        return try await registration.maintain { try await keepRunning(first) }
    }

    // MARK: - Changes

    private mutating func keepRunning(_ first: Version) async throws -> Int32 {
        var current: Version = first
        try await start(current.content)
        beginProbation(of: current)
        for await event in events.stream {
            switch event {
            case .changed where options.once: break
            case .changed:
                if let state = events.takeState() { try await apply(state, to: &current) }
            case .interrupted(let error):
                Output.printError("\(error); the program keeps its values")
            case .rejected(let error):
                Output.printError("\(error); the program keeps its values, retrying")
            case .survived(let change): if change == changes { prove(current) }
            case .exited(let start):
                guard start == starts else { continue }
                let status: Int32 = await exit.value
                guard try await recover(from: status, &current) else { return status }
            }
        }
        // Only a signal after the program's exit cancels this task.
        return await exit.value
    }

    private mutating func apply(_ state: ConfigurationState, to current: inout Version) async throws
    {
        let next: Version
        do throws(CommandFailure) {
            next = try version(of: state)
        } catch {
            return reject(error.text, state)
        }
        if let rejected, rejected.content == next.content {
            return recorder.record(.failed(rejected.reason, state))
        }
        rejected = nil
        guard next.content != current.content else {
            current.state = state
            if isProven { recorder.record(.applied(state)) }
            return
        }
        if let signal = await supervisor.endSignal {
            return Output.printError(
                "ignoring a change, because signal \(signal) has asked \(options.command[0]) to exit"
            )
        }
        do {
            if let signal = options.signal {
                try write(next.content)
                wasSignalled = await supervisor.notify(signal.number)
            } else {
                // The program may have exited by itself. That event is next.
                guard await supervisor.stop() else { return }
                Output.note(
                    "kvctl: restarting \(options.command[0]) for revision \(state.revision ?? 0)")
                _ = await exit.value
                guard await supervisor.endSignal == nil else { return }
                // The files change only now, so that the old process never sees the new values.
                try write(next.content)
                try await start(next.content)
            }
        } catch let error as CommandFailure {
            reject(error.text, state)
            // The files that could be replaced get their previous content back.
            try? write(current.content)
            if options.signal == nil { try await start(current.content) }
            return
        }
        previous = previous ?? current
        current = next
        beginProbation(of: next)
    }

    private func reject(_ reason: String, _ state: ConfigurationState) {
        Output.printError("\(reason); the program keeps its previous values")
        recorder.record(.failed(reason, state))
    }

    /// Starts the program again if a change has caused its exit. Returns whether it did.
    private mutating func recover(from status: Int32, _ current: inout Version) async throws -> Bool
    {
        guard await !supervisor.isCausedBySignal(status) else { return false }
        let name: String = options.command[0]
        if wasSignalled, options.signal?.number == status - 128 {
            // A program that is still starting has no handler yet.
            Output.printError("the reload signal has terminated \(name); starting it again")
            try await start(current.content)
            beginProbation(of: current)
            return true
        }
        // A program that ends successfully after its first start has done its work.
        guard status != ExitStatus.success || !isProven && changes > 1 else {
            if !isProven { prove(current) }
            return false
        }
        let reason: String =
            "\(name) \(status == ExitStatus.success ? "ended" : "failed") with exit code \(status)"
        recorder.record(.failed(reason, current.state))
        guard !isProven, let previous = await fallback(from: current) else { return false }
        Output.printError("\(reason); restarting it with the previous values")
        rejected = (current.content, reason)
        try write(previous.content)
        try await start(previous.content)
        (current, self.previous) = (previous, previous)
        // A failure with these values ends kvctl, and their success needs no new report.
        changes += 1
        isProven = true
        return true
    }

    /// Other values than those that have failed: the last ones that the program ran with, those in
    /// the cache file, or a subscriber's stable ones.
    private mutating func fallback(from failed: Version) async -> Version? {
        if let previous, previous.content != failed.content { return previous }
        var states: [ConfigurationState?] = [source.cachedState()]
        if !source.subscriptions.isEmpty {
            states.append(try? await source.read(withStagedValues: false))
        }
        for case let state? in states {
            if let other = try? version(of: state), other.content != failed.content { return other }
        }
        return nil
    }

    private mutating func beginProbation(of version: Version) {
        changes += 1
        isProven = false
        guard options.minimumUptime > .zero else { return prove(version) }
        Task { [events, changes, uptime = options.minimumUptime] in
            try await Task.sleep(for: uptime)
            events.send(.survived(change: changes))
        }
    }

    private mutating func prove(_ version: Version) {
        (isProven, previous) = (true, version)
        recorder.record(.applied(version.state))
    }

    // MARK: - Effects

    private mutating func write(_ content: Content) throws(CommandFailure) {
        try delivery.writeDirectory(content)
        try delivery.writeFiles(content)
    }

    private mutating func start(_ content: Content) async throws {
        var variables: [String: String] = content.variables
        if let identity = options.delivery.subscriber {
            variables[SubscriberOption.variable] = identity
        }
        exit = try await supervisor.start { [options, variables] () throws(CommandFailure) in
            try ChildProcess.startGuarded(
                options.command, environment: variables, grace: options.grace.duration)
        }
        starts += 1
        wasSignalled = false
        Task { [events, exit, starts] in
            _ = await exit.value
            events.send(.exited(start: starts))
        }
    }
}
