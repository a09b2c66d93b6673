import FoundationEssentials
import KVClient
import KVRollouts
import MartletClientCommand
import MartletSettings

/// Writes files and runs a command for every change of a range. Runs never overlap, and no revision
/// is skipped.
///
/// One task follows the range and queues the changes, and waits only while the queue is full.
/// Another takes them from the queue, writes the files, and then runs the command. A subscriber
/// reports a revision as applied only after that has succeeded, so an operator does not promote
/// values that the service has rejected. Invalid values leave the files as they are. The events of
/// a failed run return to the queue, so that the next run receives them too.
struct WatchRunner {
    /// The values of `--on-error`.
    enum FailurePolicy: String, CaseIterable, Sendable {
        case retry
        case stop
    }

    /// A reload command rarely takes longer.
    fileprivate static let longRun: Duration = .seconds(10)

    let feed: ChangeFeed
    /// The files to write before each run of the command.
    let delivery: DeliveryOptions?
    let emptyValues: PrefixValues
    /// Empty if there is no command.
    let command: [String]
    let runsInitially: Bool
    let debounce: Duration?
    let onFailure: FailurePolicy
    let wording: FailureWording
    /// Called if the watch starts without any keys. It throws if the range is a slip.
    let checkEmptyStart: @Sendable () async throws -> Void

    private var subscriber: Subscription? { feed.subscriber }

    /// Runs until a termination signal arrives, the feed fails, or the command fails under the
    /// policy `stop`.
    ///
    /// - Returns: the exit code.
    @Sendable
    func run(_ supervisor: Supervisor) async throws -> Int32 {
        let queue = ChangeQueue()
        let follower = Task { await follow(into: queue) }
        defer { follower.cancel() }
        let runner = Task { try await runCommands(from: queue, supervisor) }
        let result = await withTaskCancellationHandler {
            await runner.result
        } onCancel: {
            runner.cancel()
            Task { await queue.fail(.init(.cancelled, cause: "terminated by a signal")) }
        }
        await Task { await subscriber?.end() }.value
        if let number = await supervisor.endSignal { return 128 + number }
        return try result.get()
    }

    // MARK: Watching

    private func follow(into queue: ChangeQueue) async {
        do throws(KVClientError) {
            try await feed.follow { batch, origin in
                switch origin {
                case .initialState:
                    guard runsInitially else { break }
                    await subscriber?.reports.beginPublishing()
                    await queue.enqueue(state: batch)
                case .history: await queue.enqueue(batch.events)
                case .difference: await queue.enqueue(state: batch)
                }
            }
        } catch {
            await queue.fail(error)
        }
    }

    // MARK: Running

    private func runCommands(from queue: ChangeQueue, _ supervisor: Supervisor) async throws
        -> Int32
    {
        var files: Files? = delivery.map { Files(delivery: Delivery($0), values: emptyValues) }
        // Without a command, merge pending changes, because only a file's latest content matters.
        let debounce = command.isEmpty ? debounce ?? .zero : debounce
        var retry: Retry?
        // False while the newest values are invalid. A retry that succeeds with the older files
        // must then neither report success nor drop the failed events.
        var areFilesCurrent: Bool = true
        while true {
            let batch: ChangeBatch
            let isRepeated: Bool
            if let retry, await !queue.waitForChange(until: retry.time) {
                batch = retry.batch
                isRepeated = true
            } else {
                // After a failure, go straight to the newest values.
                batch = try await queue.take(debounce: retry == nil ? debounce : debounce ?? .zero)
                isRepeated = false
                if Task.isCancelled { return ExitStatus.failure }
                let result: Update = try await update(&files, with: batch)
                areFilesCurrent = result != .invalid
                guard areFilesCurrent else {
                    await queue.putBack(batch)
                    continue
                }
                if result == .ignored, retry == nil {
                    await subscriber?.reportApplied(batch.revision)
                    continue
                }
            }
            guard !command.isEmpty else {
                await subscriber?.reportApplied(batch.revision)
                continue
            }
            let (status, why): (Int32, String) = try await runCommand(for: batch, queue, supervisor)
            guard await supervisor.endSignal == nil else { return status }
            guard status != 0 else {
                retry = nil
                if areFilesCurrent {
                    await queue.dropFailed()
                    await subscriber?.reportApplied(batch.revision)
                }
                continue
            }
            let failure = "\(command[0]) failed with exit code \(status)"
            Output.printError("\(failure) at revision \(batch.revision)")
            // A failure that the first retry ends must fail no wait. A batch is reported only once: the
            // reporter may since have moved on to another rollout, which a second report would stop.
            let retries: Bool = onFailure == .retry && delivery != nil
            let isReported: Bool =
                isRepeated ? retry?.isReported == false : !retries || retry != nil
            if isReported {
                await subscriber?.reportFailure(
                    wording.text(why.isEmpty ? failure : why, output: ErrorCapture.take()),
                    at: batch.revision)
            }
            if !isRepeated { await queue.putBack(batch) }
            if onFailure == .stop { return status }
            if retries {
                retry = Retry(
                    batch, after: isRepeated ? retry : nil, isReported: isReported || isRepeated)
            }
        }
    }

    /// Returns the command's exit code, and the failure reason that it has written.
    private func runCommand(for batch: ChangeBatch, _ queue: ChangeQueue, _ supervisor: Supervisor)
        async throws -> (Int32, String)
    {
        ErrorCapture.take()
        let command = command
        let reason = subscriber == nil ? nil : try ReasonFile()
        let identity = subscriber?.text
        let start = { @Sendable () throws(CommandFailure) in
            var variables = WatchEnvironment.variables(batch)
            if reason != nil { variables[ReasonFile.variable] = ReasonFile.path }
            if let identity { variables[SubscriberOption.variable] = identity }
            return try ChildProcess.start(
                command, input: .bytes(batch.events.flatMap(Printer.commandLine)),
                environment: variables, reason: reason, hasOwnGroup: ProcessGroup.allowsOwn)
        }
        let exit = try await reportingFailure(at: batch.revision) {
            try await supervisor.start(start)
        }
        let reminder = Task { try await noteWaitingChanges(in: queue) }
        let status: Int32 = await exit.value
        await supervisor.finish()
        reminder.cancel()
        return (status, reason?.text ?? "")
    }
}

extension WatchRunner {
    /// The next attempt of a command that has failed with the files as they are.
    fileprivate struct Retry {
        private static let firstDelay: Duration = .seconds(1)
        private static let maxDelay: Duration = .seconds(60)

        let batch: ChangeBatch
        let time: ContinuousClock.Instant
        let isReported: Bool
        private let delay: Duration

        init(_ batch: ChangeBatch, after previous: Retry?, isReported: Bool) {
            self.isReported = isReported
            self.batch = batch
            delay = previous.map { min($0.delay * 2, Self.maxDelay) } ?? Self.firstDelay
            time = .now + delay
        }
    }

    /// The files, and the values in them.
    fileprivate struct Files {
        var delivery: Delivery
        var values: PrefixValues
        var written: Delivery.Content?

        var isWritten: Bool { written != nil }
    }

    /// The result of `update`.
    fileprivate enum Update {
        case written
        /// Only keys that nothing reads have changed.
        case ignored
        /// The values cannot be delivered, and no file has changed.
        case invalid
    }

    /// Writes the files. Invalid values throw if there are no earlier files to keep.
    fileprivate func update(_ outputs: inout Files?, with batch: ChangeBatch) async throws -> Update
    {
        guard var files = outputs.take() else { return .written }
        defer { outputs = files }
        let ignoredBefore: Set<Data> = files.delivery.ignoredKeys
        files.values.apply(batch.events)
        subscriber?.reports.describeProgram { [files] in
            $0.comparison = files.delivery.comparison(of: [files.values])
        }
        if !files.isWritten, batch.events.isEmpty { try await checkEmptyStart() }
        let content: Delivery.Content
        var areValuesValid: Bool = false
        do throws(CommandFailure) {
            content = try files.delivery.render([files.values])
            areValuesValid = true
            try files.delivery.writeDirectory(content)
        } catch {
            await subscriber?.reportFailure(error.text, at: batch.revision)
            // At a start, no later write would help with a directory that kvctl cannot write.
            guard onFailure == .retry, files.isWritten || !areValuesValid && files.delivery.hasFiles
            else { throw error }
            Output.printError("\(error.text); keeping the previous values")
            return .invalid
        }
        let ignored: Set<Data> = ignoredBefore.union(files.delivery.ignoredKeys)
        if content == files.written, !batch.events.isEmpty,
            batch.events.allSatisfy({ ignored.contains($0.kv.key) })
        {
            return .ignored
        }
        try await reportingFailure(at: batch.revision) {
            try files.delivery.writeFiles(content)
            try await files.delivery.removeReplacedFiles()
        }
        files.written = content
        return .written
    }

    /// Explains the delay if a command seems to run for ever; sooner if changes are waiting.
    fileprivate func noteWaitingChanges(in queue: ChangeQueue) async throws {
        let end: ContinuousClock.Instant = .now + Self.longRun * 3
        try await Task.sleep(for: Self.longRun)
        while await queue.isEmpty, .now < end { try await Task.sleep(for: .seconds(1)) }
        Output.printError(
            "changes wait until \(command[0]) exits; to restart a program that keeps "
                + "running, use kvctl run")
    }

    /// Runs work whose failure ends the watch, and first reports that failure to the cluster.
    fileprivate func reportingFailure<Value>(
        at revision: Int64, _ work: () async throws -> Value
    ) async throws -> Value {
        do {
            return try await work()
        } catch let error as CancellationError {
            throw error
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
