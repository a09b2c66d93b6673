import Glibc
import KVClient
import KVRollouts
import MartletChanges
import MartletClientCommand
import MartletRollingCore
import MartletServiceProcess
import MartletSettings

/// Executes the effects of `ProgramState`, and turns their results into its events.
///
/// It connects the program, the store and, with `--app`, the other instances. Background tasks send
/// events into one stream, and one loop handles them, so decisions never race. Each readiness
/// result carries the number of its start or reload, so a late result for earlier values cannot
/// approve the current ones. On exit, the runner withdraws the registration and waits for its last
/// status write before it leaves the application. That write could otherwise recreate the key of
/// its turn.
struct ProgramRunner {
    typealias Values = ProgramDelivery.Values
    typealias State = ProgramState<Values>

    /// Work in the background. A new task cancels the previous one of its kind.
    private enum Job {
        case values, application, succession, timer, check, liveness, recall, proven, write, leave,
            stop
    }

    private static let checkInterval: Duration = .seconds(1)
    private static let startupCheckInterval: Duration = .milliseconds(200)
    /// For this long, a starting program is checked more often, and failed checks are not logged.
    private static let quietStartup: Duration = .seconds(10)

    private let options: RunCommand
    private let policy: ProgramPolicy
    private let client: KVClient
    private let source: ConfigurationSource
    private let supervisor: Supervisor
    private let registration: (any ProgramRegistration)?
    private let application: ApplicationSession?
    private let probes: ProbeStatus?
    private var recorder: OutcomeRecorder
    private let events: ProgramEvents
    private var delivery: ProgramDelivery
    private var jobs: [Job: Task<Void, Never>] = [:]
    /// The events to handle before the next one from the stream.
    private var answers: [State.Event] = []
    /// The last start.
    private var process: (values: Values, exit: Task<Int32, Never>)?
    private var deliveries: Int = 0

    init(
        _ options: RunCommand, _ client: KVClient, _ source: ConfigurationSource,
        _ supervisor: Supervisor
    ) throws {
        self.options = options
        var policy: ProgramPolicy = options.policy
        let wording: FailureWording = try options.delivery.beginReports()
        policy.explain = { wording.text($0, output: ErrorCapture.take()) }
        self.policy = policy
        self.client = client
        self.source = source
        self.supervisor = supervisor
        if let service = options.rolling.service {
            registration = try ServiceDrain(client, service, options)
        } else if !options.registration.put.isEmpty {
            registration = KeyRegistration(client, options.registration)
        } else {
            registration = nil
        }
        let owner: ProcessIdentity = .current
        let name: String = source.subscriptions.first?.identity.name ?? "\(owner.host):\(owner.pid)"
        application = options.joinedApp.map {
            ApplicationSession(
                client, $0, options.registration, name: name, prefixes: source.prefixes,
                sharing: source.publisher)
        }
        probes = options.rolling.probes.map { _ in ProbeStatus() }
        events = ProgramEvents(debounce: options.debounce?.duration)
        recorder = OutcomeRecorder(source, isInApplication: application != nil, isJob: options.once)
        delivery = ProgramDelivery(options)
    }

    /// Runs until the program exits, and returns its exit code.
    mutating func run() async throws -> Int32 {
        if let probes, let address = options.rolling.probes {
            try await ProbeServer.start(at: address, probes)
        }
        begin(.values) { [events, source] in await events.follow(source) }
        let result: Result<Int32, any Error>
        var last: State?
        do {
            var state: State = try await initialState()
            defer { last = state }
            if options.once { jobs[.values]?.cancel() } else { recorder.record(.starting) }
            result = .success(try await drive(&state))
        } catch {
            result = .failure(error)
        }
        for (job, task) in jobs where job != .write && job != .leave { task.cancel() }
        await registration?.end()
        leaveApplication(last)
        await jobs[.leave]?.value
        await supervisor.finish()
        await recorder.finish()
        return try result.get()
    }

    private mutating func begin(_ job: Job, _ work: @escaping @Sendable () async -> Void) {
        jobs.updateValue(Task(operation: work), forKey: job)?.cancel()
    }

    private mutating func leaveApplication(_ state: State?) {
        guard jobs[.leave] == nil else { return }
        let failure: Application.Failure? = state?.rolling?.unreported
        let losesTurn: Bool = state?.losesTurn == true
        begin(.leave) { [application, write = jobs[.write]] in
            await write?.value
            await application?.end(reporting: failure, losesTurn: losesTurn)
        }
    }

    // MARK: - Startup

    private var startup: ProgramStartup {
        ProgramStartup(options: options, source: source, delivery: delivery)
    }

    private mutating func initialState() async throws -> State {
        for await event in events.stream {
            switch event {
            case .changed:
                if let state = events.takeState() { return try await initialState(given: state) }
            case .interrupted(let error):
                let cached: [State.Version] = startup.versions(after: "\(error)")
                guard cached.isEmpty else {
                    return State(
                        policy, versions: cached, newest: nil,
                        rolling: try await join(isOnline: false))
                }
                if options.once { throw error }
                Output.printError("\(error); the program starts when the cluster is reachable")
            case .rejected(let error): throw error
            case .exited, .checked, .other: preconditionFailure("the program has not started")
            }
        }
        throw CancellationError()
    }

    private mutating func initialState(given state: ConfigurationState) async throws -> State {
        await source.noteEmptyPrefixes(of: state)
        try await application?.checkPermissions()
        try await (registration as? ServiceDrain)?.prepare()
        recorder.record(comparison: delivery.comparison(of: state))
        var newest: State.Version?
        var readFailure: CommandFailure?
        do throws(CommandFailure) {
            newest = try delivery.version(of: state)
        } catch {
            readFailure = error
            if !options.once { answers = [.invalid(error.text, revision: state.revision)] }
        }
        let shared: Application? = try await startup.readApplication(client)
        // The first start depends on whether another instance is healthy.
        if let shared { answers.append(.rolling(.application(shared))) }
        let versions: [State.Version] = await startup.versions(
            given: state, shared, newest: newest.map { [$0] } ?? [])
        if let readFailure, versions.isEmpty {
            recorder.record(.failed(readFailure.text, revision: state.revision))
            throw readFailure
        }
        return State(
            policy, versions: versions, newest: options.once ? nil : newest,
            rolling: try await join(isOnline: true))
    }

    /// An outage must not prevent the start, but a missing permission does.
    private mutating func join(isOnline: Bool) async throws -> RollingState<Values>? {
        guard let application, let keys = options.rolling.app else {
            // `--service` requires `--app`.
            let registration = registration as? KeyRegistration
            do throws(KVClientError) {
                if isOnline { try await registration?.start() }
            } catch {
                guard error.isRetryable else { throw error }
            }
            await registration?.setRegistered(true)
            return nil
        }
        let time: Duration = options.policy.drain
        await supervisor.beforeTermination { [events, registration, probes] in
            // The other instances learn that this one is no longer available.
            events.send(.other(.tick))
            async let polled: Void? = probes?.drain(for: time)
            await registration?.drain(for: time)
            await polled
            events.send(.other(.drained))
        }
        let (states, newest) = AsyncStream<Application>.makeStream(
            bufferingPolicy: .bufferingNewest(1))
        begin(.succession) { await application.replacePredecessors(in: states) }
        begin(.application) { [client, events] in
            await keys.follow(client) {
                events.send(.other(.rolling(.application($0))))
                newest.yield($0)
            }
        }
        return RollingState(
            id: application.id, name: application.name, prefixes: source.applicationPrefixes,
            limit: options.rolling.maxUnavailable ?? .count(1), policy: options.policy)
    }

    // MARK: - Events

    private mutating func drive(_ state: inout State) async throws -> Int32 {
        let start: ContinuousClock.Instant = .now
        events.send(.other(.tick))
        for await input in events.stream {
            if let signal = await supervisor.endSignal {
                answers.append(.terminating(signal: signal))
            }
            if let event = await translate(input) { answers.append(event) }
            while !answers.isEmpty {
                let effects: [State.Effect] = state.step(answers.removeFirst(), at: .now - start)
                probes?.update(state.probes)
                if let isReady = state.isReadyAsCanary { recorder.record(isReady: isReady) }
                for effect in effects {
                    if let status = try await execute(effect, in: state) { return status }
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
            recorder.record(comparison: delivery.comparison(of: state))
            do throws(CommandFailure) {
                return .values(try delivery.version(of: state))
            } catch {
                return .invalid(error.text, revision: state.revision)
            }
        case .interrupted(let error), .rejected(let error):
            Output.printError(
                "\(error); the program keeps its values\(error.isRetryable ? "" : ", retrying")")
            return nil
        case .exited(let status):
            return .exited(status, isCausedByUser: await supervisor.isCausedBySignal(status))
        case .checked(let result, let delivery): return delivery == deliveries ? result : nil
        case .other(let event): return event
        }
    }

    // MARK: - Effects

    /// Returns kvctl's exit code, if the effect is to exit.
    private mutating func execute(_ effect: State.Effect, in state: State) async throws -> Int32? {
        let send: @Sendable (State.Event) -> Void = { [events] in events.send(.other($0)) }
        switch effect {
        case .validate, .start, .reload:
            ErrorCapture.take()
            var failure: ProgramExit?
            do {
                try await deliver(effect)
            } catch let error as CommandFailure {
                failure = ProgramExit(lines: error.lines, status: error.status)
            }
            answers.insert(.done(failure), at: 0)
            if let signal = await supervisor.endSignal {
                answers.insert(.terminating(signal: signal), at: 0)
            }
        case .stop:
            guard let exit = process?.exit else { preconditionFailure("nothing has started") }
            jobs[.check]?.cancel()
            jobs[.liveness]?.cancel()
            await supervisor.stop()
            begin(.stop) { [supervisor] in
                let status: Int32 = await exit.value
                await supervisor.finish()
                send(.treeGone(exitStatus: status))
            }
        case .hurry: await supervisor.stop(within: ProgramPolicy.stuckGrace)
        case .register(let isRegistered) where registration == nil:
            send(.rolling(.registered(isRegistered)))
        case .register(let isRegistered):
            await registration?.setRegistered(isRegistered) { send(.rolling(.registered($0))) }
        case .readProven(let records):
            begin(.proven) { [source, delivery] in
                let state: ConfigurationState? = await source.provenState(at: records)
                guard !Task.isCancelled else { return }
                send(.rolling(.proven(state.flatMap(delivery.validVersion))))
            }
        case .recall(let failure):
            begin(.recall) { [source, delivery] in
                let failed: Values? = await source.pastState(at: failure.revision).flatMap(
                    delivery.validVersion)?.values
                guard !Task.isCancelled else { return }
                send(.rolling(.recalled(failed, revision: failure.revision)))
            }
        case .write(let write):
            let restarts: Bool = write.isClaim && options.policy.reloadSignal == nil
            let service: ServiceDrain? = restarts ? registration as? ServiceDrain : nil
            begin(.write) { [application, known = state.rolling?.serviceLimit] in
                if let service, await !Self.confirm(known, service, send) {
                    return send(.rolling(.written(isCommitted: nil)))
                }
                send(.rolling(.written(isCommitted: await application?.commit(write))))
            }
        case .leave: leaveApplication(state)
        case .applied(let revision): recorder.record(.applied(revision: revision))
        case .failed(let reason, let revision): recorder.record(.failed(reason, revision: revision))
        case .cache(let values):
            let started: Values? = process?.values == values ? nil : process?.values
            recorder.record(.cache(values.state, started: started?.state))
        case .note(let text, let isRoutine):
            Output.printError(lines: [text], as: isRoutine ? .notice : .warning)
        case .exit(let result):
            if result.text.isEmpty { return result.status }
            throw CommandFailure(lines: result.lines, status: result.status)
        }
        return nil
    }

    /// Executes an effect that `done` answers.
    private mutating func deliver(_ effect: State.Effect) async throws {
        switch (effect, options.signal?.number) {
        case (.validate(let values), _): try await delivery.validate(values)
        case (.start(let values, let validates), _):
            if validates {
                do { try await delivery.validate(values) } catch {
                    try Task.checkCancellation()
                    throw error
                }
            }
            try await delivery.publish(values)
            let status: Task<Int32, Never> = try await supervisor.start {
                [options, variables = delivery.variables(values)] () throws(CommandFailure) in
                try ChildProcess.startGuarded(
                    options.command, as: options.once ? .job : .program, environment: variables,
                    grace: options.grace.duration,
                    stopSignal: options.stopSignal?.number ?? SIGTERM)
            }
            let exit: Task<Int32, Never> = Task { [events] in
                events.send(.exited(await status.value))
                return await status.value
            }
            process = (values, exit)
            observe(values, isReady: false)
        case (.reload(let values), let signal?):
            try await delivery.publish(values)
            if signal != ProgramPolicy.noSignal {
                if await supervisor.isIgnored(signal) { answers.insert(.signalIgnored, at: 0) }
                await supervisor.notify(signal)
            }
            observe(values, isReady: true)
        default: preconditionFailure("not a delivery")
        }
    }

    private mutating func observe(_ values: Values, isReady: Bool) {
        deliveries += 1
        if options.rolling.hasCheck { beginChecks(delivery.variables(values), isReady: isReady) }
        if let url = options.rolling.live { beginLivenessChecks(url) }
    }

    private mutating func beginChecks(_ variables: [String: String], isReady: Bool) {
        begin(.check) { [options, events, deliveries] in
            let endOfQuiet: ContinuousClock.Instant = .now + Self.quietStartup
            var isStarting: Bool = !isReady
            var isReported: Bool = false
            while (try? await Task.sleep(
                for: isStarting ? Self.startupCheckInterval : Self.checkInterval)) != nil
            {
                let result = await options.rolling.check(environment: variables)
                let problem: String? = result.problem
                let event: State.Event = .checked(
                    problem: problem, hasResponded: result.hasResponded)
                events.send(.checked(event, delivery: deliveries))
                isStarting = isStarting && problem != nil && .now < endOfQuiet
                guard !isStarting, !Task.isCancelled else { continue }
                if let problem, !isReported {
                    Output.printError("the readiness check fails: \(problem)")
                }
                isReported = problem != nil
            }
        }
    }

    /// They have a task of their own, so that a slow readiness check does not delay them.
    private mutating func beginLivenessChecks(_ url: ProbeURL) {
        begin(.liveness) { [headers = options.rolling.headers, events, deliveries] in
            while (try? await Task.sleep(for: Self.checkInterval)) != nil {
                let problem: String? = await url.check(headers).problem
                events.send(.checked(.checkedLiveness(problem: problem), delivery: deliveries))
            }
        }
    }
}

extension ProgramRunner {
    /// Checks before a claim that its decision had the service's present limit, and otherwise reports
    /// that limit. It expires, so that a blocked instance claims, and checks, again.
    private static func confirm(
        _ known: ServiceLimit?, _ service: ServiceDrain,
        _ send: @escaping @Sendable (State.Event) -> Void
    ) async -> Bool {
        do {
            let limit: ServiceLimit? = try await service.limit()
            guard limit != known else { return true }
            send(.rolling(.serviceLimit(limit)))
            Task {
                try await Task.sleep(for: checkInterval)
                send(.rolling(.serviceLimit(nil)))
            }
        } catch {
            Output.printError("cannot read the instances of --service: \(error); retrying")
            try? await Task.sleep(for: checkInterval)
        }
        return false
    }
}
