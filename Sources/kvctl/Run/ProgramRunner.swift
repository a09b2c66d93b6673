import ClientCommand
import Glibc
import KVClient
import Settings

/// Executes the effects of `ProgramState`, and turns their results into its events.
struct ProgramRunner {
    /// A state, and what the program sees of it.
    struct Values: Equatable, Sendable {
        let state: ConfigurationState
        let content: Delivery.Content

        static func == (left: Values, right: Values) -> Bool { left.content == right.content }
    }

    typealias State = ProgramState<Values>

    /// Work in the background. A new task cancels the previous one of its kind.
    private enum Job { case values, application, timer, check, recall, write, stop }

    private static let checkInterval: Duration = .seconds(1)
    private static let startupCheckInterval: Duration = .milliseconds(200)
    /// A program that is not ready after this long may have the wrong check.
    private static let startupPatience: Duration = .seconds(10)

    private let options: RunCommand
    private let client: KVClient
    private let source: ConfigurationSource
    private let supervisor: Supervisor
    private let registration: KeyRegistration?
    private let application: ApplicationSession?
    private let recorder: OutcomeRecorder
    private let events: ProgramEvents
    private var delivery: Delivery
    private var jobs: [Job: Task<Void, Never>] = [:]
    /// The events to handle before the next one from the stream.
    private var answers: [State.Event] = []
    private var exit: Task<Void, Never>?
    private var delivered: Delivery.Content?
    /// The variables that the running program was started with.
    private var exported: [String: String] = [:]
    private var deliveries: Int = 0
    private var unreported: Application.Failure?

    init(
        _ options: RunCommand, _ client: KVClient, _ source: ConfigurationSource,
        _ supervisor: Supervisor
    ) {
        (self.options, self.client, self.source, self.supervisor) = (
            options, client, source, supervisor
        )
        registration =
            options.registration.put.isEmpty ? nil : KeyRegistration(client, options.registration)
        application = options.rolling.app.map {
            ApplicationSession(client, $0, options.registration)
        }
        events = ProgramEvents(debounce: options.debounce?.duration)
        recorder = OutcomeRecorder(source)
        delivery = Delivery(options.delivery, setsEnvironment: !options.noVariables)
    }

    /// Runs until the program exits, and returns its exit code.
    mutating func run() async throws -> Int32 {
        begin(.values) { [events, source] in await events.follow(source) }
        let result: Result<Int32, any Error>
        do {
            let first: State.Version = try await firstVersion()
            if options.once { jobs[.values]?.cancel() }
            let rolling: RollingState<Values>? = try await join(isOnline: first.revision > 0)
            result = .success(
                try await drive(State(options.policy, first: first, rolling: rolling)))
        } catch {
            result = .failure(error)
        }
        for (job, task) in jobs where job != .write { task.cancel() }
        await registration?.end()
        await jobs[.write]?.value
        await Task { [application, unreported] in await application?.end(reporting: unreported) }
            .value
        await supervisor.finish()
        delivery.directory?.removeReplacedVersions()
        await recorder.finish()
        return try result.get()
    }

    private mutating func begin(_ job: Job, _ work: @escaping @Sendable () async -> Void) {
        jobs.updateValue(Task(operation: work), forKey: job)?.cancel()
    }

    // MARK: - Startup

    private mutating func firstVersion() async throws -> State.Version {
        for await event in events.stream {
            switch event {
            case .changed:
                guard let state = events.takeState() else { continue }
                await source.noteEmptyPrefixes(of: state)
                do throws(CommandFailure) {
                    return try version(of: state)
                } catch {
                    guard !options.once, let cached = cachedVersion(error.text) else {
                        recorder.record(.failed(error.text, revision: state.revision))
                        throw error
                    }
                    answers = [.invalid(error.text, revision: state.revision)]
                    return cached
                }
            case .interrupted(let error):
                if let cached = cachedVersion("\(error)") { return cached }
                if options.once { throw error }
                Output.printError("\(error); the program starts when the cluster is reachable")
            case .rejected(let error): throw error
            case .exited, .checked, .other: preconditionFailure("the program has not started")
            }
        }
        throw CancellationError()
    }

    private mutating func cachedVersion(_ cause: String) -> State.Version? {
        guard let path = source.cache?.path, let state = source.cachedState(),
            let version = try? version(of: state)
        else { return nil }
        Output.printError("\(cause); starting with the values in \(path)")
        return version
    }

    private mutating func version(of state: ConfigurationState) throws(CommandFailure)
        -> State.Version
    {
        guard options.allowEmpty || !state.isEmpty else {
            throw Delivery.noKeys(under: state.prefixes)
        }
        return State.Version(
            values: Values(state: state, content: try delivery.render(state.prefixes)),
            revision: state.revision,
            changedAt: state.modified > 0 ? state.modified : state.revision)
    }

    /// The states that are present and valid.
    private func versions(of states: ConfigurationState?...) -> [State.Version] {
        var copy: ProgramRunner = self
        return states.compactMap { $0.flatMap { try? copy.version(of: $0) } }
    }

    /// An outage must not prevent the start, but a missing permission does.
    private mutating func join(isOnline: Bool) async throws -> RollingState<Values>? {
        guard let application, let keys = options.rolling.app,
            let limit = options.rolling.maxUnavailable
        else {
            do throws(KVClientError) {
                if isOnline { try await registration?.start() }
            } catch {
                guard error.isRetryable else { throw error }
            }
            await registration?.setRegistered(true)
            return nil
        }
        if isOnline { try await application.checkPermissions() }
        await supervisor.beforeTermination { [events, registration, time = options.policy.drain] in
            // The other instances learn that this one is no longer available.
            events.send(.other(.tick))
            await registration?.drain(for: time)
        }
        begin(.application) { [client, events] in
            await keys.follow(client) { events.send(.other(.application($0))) }
        }
        var host: [CChar] = Array(repeating: 0, count: 256)
        gethostname(&host, host.count - 1)
        let name: String =
            source.subscriptions.first?.identity.name ?? "\(String(rawCString: host)):\(getpid())"
        return RollingState(id: application.id, name: name, maxUnavailable: limit)
    }

    // MARK: - Events

    private mutating func drive(_ initial: State) async throws -> Int32 {
        var state: State = initial
        defer { unreported = state.rolling?.unreported }
        let start: ContinuousClock.Instant = .now
        events.send(.other(.tick))
        for await input in events.stream {
            if let signal = await supervisor.endSignal {
                answers.append(.terminating(signal: signal))
            }
            if let event = await translate(input) { answers.append(event) }
            while !answers.isEmpty {
                for effect in state.step(answers.removeFirst(), at: .now - start) {
                    if let status = try await execute(effect) { return status }
                }
            }
            guard let time = state.wakeAt else { continue }
            begin(.timer) { [events] in
                if (try? await Task.sleep(until: start + time)) != nil {
                    events.send(.other(.tick))
                }
            }
        }
        // Only a signal while no program runs cancels this task.
        throw CancellationError()
    }

    private mutating func translate(_ input: ProgramEvents.Event) async -> State.Event? {
        switch input {
        case .changed:
            guard !options.once, let state = events.takeState() else { return nil }
            do throws(CommandFailure) {
                return .values(try version(of: state))
            } catch {
                return .invalid(error.text, revision: state.revision)
            }
        case .interrupted(let error), .rejected(let error):
            Output.printError(
                "\(error); the program keeps its values\(error.isRetryable ? "" : ", retrying")")
            return .unreachable
        case .exited(let status):
            return .exited(status, isCausedByUser: await supervisor.isCausedBySignal(status))
        case .checked(let passed, let delivery):
            return delivery == deliveries ? .checked(passed: passed) : nil
        case .other(let event): return event
        }
    }

    // MARK: - Effects

    /// Returns kvctl's exit code, if the effect is to exit.
    private mutating func execute(_ effect: State.Effect) async throws -> Int32? {
        let send: @Sendable (State.Event) -> Void = { [events] in events.send(.other($0)) }
        switch effect {
        case .start(let values): try await deliver(values.content, signal: nil)
        case .reload(let values): try await deliver(values.content, signal: options.signal?.number)
        case .stop:
            jobs[.check]?.cancel()
            await supervisor.stop()
            begin(.stop) { [exit, supervisor] in
                await exit?.value
                await supervisor.finish()
                send(.treeGone)
            }
        case .hurry: await supervisor.stop(within: ProgramPolicy.stuckGrace)
        case .register(let isRegistered):
            await registration?.setRegistered(isRegistered) { send(.registered($0)) }
        case .findFallbacks:
            let stable: ConfigurationState? =
                source.subscriptions.isEmpty ? nil : try? await source.read(withStagedValues: false)
            answers.insert(.fallbacks(versions(of: source.cachedState(), stable)), at: 0)
        case .recall(let failure):
            begin(.recall) { [self] in
                let failed: Values? = versions(of: await source.pastState(at: failure.revision))
                    .first?.values
                let good: [State.Version] =
                    versions(of: await source.pastState(at: failure.goodRevision))
                    + versions(of: source.cachedState()).filter { $0.values != failed }
                guard !Task.isCancelled else { return }
                send(.recalled(.init(revision: failure.revision, failed: failed, good: good)))
            }
        case .write(let write):
            begin(.write) { [application] in
                let isCommitted: Bool? = await application?.commit(write)
                send(.written(isCommitted.map { $0 ? .committed : .conflict } ?? .unknown))
            }
        case .applied(let revision): recorder.record(.applied(revision: revision))
        case .failed(let reason, let revision): recorder.record(.failed(reason, revision: revision))
        case .cache(let values): recorder.record(.cache(values.state))
        case .note(let text): Output.printError(text)
        case .exit(let result):
            guard result.text.isEmpty else { throw result }
            return result.status
        }
        return nil
    }

    /// Writes the files, and then signals or starts the program.
    private mutating func deliver(_ content: Delivery.Content, signal: Int32?) async throws {
        var variables: [String: String] = content.variables
        if let identity = options.delivery.subscriber {
            variables[SubscriberOption.variable] = identity
        }
        do {
            try write(content)
            if let signal {
                if await supervisor.isIgnored(signal) { answers.insert(.signalIgnored, at: 0) }
                await supervisor.notify(signal)
                noteOutdatedVariables(variables)
            } else {
                let status: Task<Int32, Never> = try await supervisor.start {
                    [options, variables] () throws(CommandFailure) in
                    try ChildProcess.startGuarded(
                        options.command, environment: variables, grace: options.grace.duration,
                        stopSignal: options.stopSignal?.number ?? SIGTERM)
                }
                exported = variables
                exit = Task { [events] in events.send(.exited(await status.value)) }
            }
        } catch let error as CommandFailure {
            // The files that could be replaced get their previous content back.
            if let delivered { try? write(delivered) }
            return answers.insert(.delivered(error), at: 0)
        }
        (delivered, deliveries) = (content, deliveries + 1)
        answers.insert(.delivered(nil), at: 0)
        if options.rolling.hasCheck { beginChecks(variables, isReady: signal != nil) }
    }

    private func noteOutdatedVariables(_ current: [String: String]) {
        let names: [String] = exported.filter { current[$0.key] != $0.value }.keys.sorted()
        guard let first = names.first else { return }
        Output.printError(
            "warning: the program's environment keeps the old value of \(first.shellQuoted)"
                + (names.count > 1 ? " and \(names.count - 1) more" : "")
                + " until it restarts; if it reads files, add --no-variables")
    }

    private mutating func write(_ content: Delivery.Content) throws(CommandFailure) {
        try delivery.writeDirectory(content)
        try delivery.writeFiles(content)
    }

    private mutating func beginChecks(_ variables: [String: String], isReady: Bool) {
        begin(.check) { [options, events, deliveries] in
            let patience: ContinuousClock.Instant = .now + Self.startupPatience
            var (isStarting, isReported): (Bool, Bool) = (!isReady, false)
            while (try? await Task.sleep(
                for: isStarting ? Self.startupCheckInterval : Self.checkInterval)) != nil
            {
                let problem: String? = await options.rolling.check(environment: variables)
                events.send(.checked(passed: problem == nil, delivery: deliveries))
                isStarting = isStarting && problem != nil && .now < patience
                guard !isStarting, !Task.isCancelled else { continue }
                if let problem, !isReported {
                    Output.printError("the readiness check fails: \(problem)")
                }
                isReported = problem != nil
            }
        }
    }
}
