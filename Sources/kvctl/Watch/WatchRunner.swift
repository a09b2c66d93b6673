import ClientCommand
import FoundationEssentials
import KVClient
import Settings

/// Writes files and runs a command for every change of a range. Runs never overlap, and no revision
/// is skipped.
struct WatchRunner {
    /// The values of `--on-error`.
    enum FailurePolicy: String, CaseIterable, Sendable {
        case retry
        case stop
    }

    let client: KVClient
    let options: WatchOptions
    /// The rollout subscriber, with `--as`.
    let subscriber: WatchSubscriber?
    /// The files to write before each run of the command.
    let files: [SyncedFile]
    /// Empty if there is no command.
    let command: [String]
    let runsInitially: Bool
    let debounce: Duration?
    let onFailure: FailurePolicy

    /// Runs until a termination signal arrives, the server rejects the watch, or the command fails
    /// under the policy `stop`.
    ///
    /// - Returns: the exit code.
    func run() async throws -> Int32 {
        let signals = CaughtSignals()
        let queue = ChangeQueue()
        let follower = Task { await follow(into: queue) }
        defer { follower.cancel() }
        let current = CurrentChild()
        let runner = Task { try await runCommands(from: queue, current) }
        let ending = Task {
            for await signal in signals.arrivals {
                await current.forward(signal)
                guard signal.requestsTermination else { continue }
                runner.cancel()
                await queue.fail(.init(.cancelled, cause: "terminated by signal \(signal.number)"))
            }
        }
        defer { ending.cancel() }
        let result = await runner.result
        await subscriber?.end()
        if let number = await current.endSignal { return 128 + number }
        return try result.get()
    }

    // MARK: Watching

    private func follow(into queue: ChangeQueue) async {
        do {
            if let subscriber {
                var isFirst = true
                return try await subscriber.follow { batch in
                    if !isFirst || runsInitially { await queue.enqueue(state: batch) }
                    isFirst = false
                }
            }
            var reader = StateReader(client, options.range)
            var options = options
            if options.startRevision == 0 {
                let state = try await reader.readPersistently()
                if runsInitially { await queue.enqueue(state: state) }
                options.startRevision = state.revision + 1
            }
            let watch = client.watch(options)
            var isInterrupted = false
            while true {
                switch try await watch.next() {
                case .established(let endpoint, _):
                    if isInterrupted { Output.note("kvctl: the watch resumed at \(endpoint)") }
                    isInterrupted = false
                case .events(let events, _):
                    reader.follow(events)
                    await queue.enqueue(events)
                case .progress: break
                case .interrupted(let error):
                    isInterrupted = true
                    Output.printError("\(error); retrying")
                case .compacted(let revision):
                    if let rebuilt = await watch.rebuilt {
                        Output.note("kvctl: \(rebuilt.cause); reading the state again")
                        reader.invalidate()
                    } else {
                        Output.note(
                            "kvctl: revision \(revision) is compacted; reading the state again")
                    }
                    let state = try await reader.readPersistently()
                    if !state.events.isEmpty { await queue.enqueue(state: state) }
                    await watch.restart(from: state.revision + 1)
                }
            }
        } catch let error as KVClientError {
            await queue.fail(error)
        } catch {
            await queue.fail(KVClientError(.invalidAnswer, cause: "\(error)"))
        }
    }

    // MARK: Running

    private func runCommands(from queue: ChangeQueue, _ current: CurrentChild) async throws -> Int32
    {
        var files = files
        // Without a command, merge pending changes, because only a file's latest content matters.
        let debounce = command.isEmpty ? debounce ?? .zero : debounce
        while true {
            let batch = try await queue.take(debounce: debounce)
            if Task.isCancelled { return ExitStatus.failure }
            guard try await update(&files, with: batch) else {
                await queue.putBack(batch)
                continue
            }
            guard !command.isEmpty else {
                await subscriber?.reportApplied(batch.revision)
                continue
            }
            let command = command
            let reason = subscriber == nil ? nil : try ReasonFile()
            let identity = subscriber?.text
            let start = { @Sendable () throws(CommandFailure) in
                var variables = WatchEnvironment.variables(batch)
                if reason != nil { variables[ReasonFile.variable] = ReasonFile.path }
                if let identity { variables[SubscriberOption.variable] = identity }
                return try ChildProcess.start(
                    command, input: .bytes(batch.events.flatMap(Printer.commandLine)),
                    environment: variables, reason: reason)
            }
            let started = try await reportingFailure(at: batch.revision) {
                try await current.start(start)
            }
            guard let child = started else { return ExitStatus.failure }
            let status = await child.wait()
            await current.ended()
            guard status != 0 else {
                await subscriber?.reportApplied(batch.revision)
                continue
            }
            let failure = "\(command[0]) failed with exit code \(status)"
            Output.printError("\(failure) at revision \(batch.revision)")
            let why = reason?.text ?? ""
            await subscriber?.reportFailure(why.isEmpty ? failure : why, at: batch.revision)
            switch onFailure {
            case .stop: return status
            case .retry: await queue.putBack(batch)
            }
        }
    }
}

extension WatchRunner {
    /// Writes the files. If the values cannot be expanded, changes no file and returns false, or
    /// throws if there is no earlier valid version.
    fileprivate func update(_ files: inout [SyncedFile], with batch: ChangeBatch) async throws
        -> Bool
    {
        for index in files.indices { files[index].apply(batch.events) }
        let contents: [SyncedFile.Content]
        do throws(CommandFailure) {
            contents = try files.map { (file) throws(CommandFailure) in try file.content() }
        } catch {
            await subscriber?.reportFailure(error.text, at: batch.revision)
            guard onFailure == .retry, files.allSatisfy(\.isWritten) else { throw error }
            Output.printError("\(error.text); keeping the previous values")
            return false
        }
        try await reportingFailure(at: batch.revision) {
            for index in files.indices { try files[index].write(contents[index]) }
        }
        return true
    }

    /// Runs work whose failure ends the watch, and first reports that failure to the cluster.
    fileprivate func reportingFailure<Value>(
        at revision: Int64, _ work: () async throws -> Value
    ) async throws -> Value {
        do {
            return try await work()
        } catch {
            await subscriber?.reportFailure(
                (error as? CommandFailure)?.text ?? "\(error)", at: revision)
            throw error
        }
    }
}

/// etcdctl's environment variables, without the quotes that etcdctl adds to the values.
enum WatchEnvironment {
    /// A longer value would make exec fail, so it is passed only on stdin.
    static let maximumValueBytes = 64 << 10

    /// The last event's type, key and value, and the last revision.
    static func variables(_ batch: ChangeBatch) -> [String: String?] {
        var variables: [String: String?] = [
            "ETCD_WATCH_REVISION": "\(batch.revision)",
            "ETCD_WATCH_EVENT_TYPE": nil as String?,
            "ETCD_WATCH_KEY": nil as String?,
            "ETCD_WATCH_VALUE": nil as String?,
        ]
        guard let event = batch.events.last else { return variables }
        variables["ETCD_WATCH_EVENT_TYPE"] = event.typeName
        variables["ETCD_WATCH_KEY"] = .some(text(event.kv.key))
        if event.type == .put { variables["ETCD_WATCH_VALUE"] = .some(text(event.kv.value)) }
        return variables
    }

    /// Nil if a variable cannot hold the data. Invalid UTF-8 is passed unchanged.
    private static func text(_ data: Data) -> String? {
        guard data.count <= maximumValueBytes, !data.contains(0) else { return nil }
        return String(rawBytes: data)
    }
}
