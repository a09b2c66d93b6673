import Glibc
import MartletClientCommand

/// Runs the commands of `run`, `watch`, `lease run`, `lock` and `elect`, one at a time, and
/// forwards signals to them.
///
/// Starts and signals pass through this actor, so a termination signal either prevents a start or
/// reaches the command, and is not lost in between. A signal that the terminal has already sent to
/// the command is not forwarded, because it would arrive twice. Otherwise, the first termination
/// signal waits for the work set by `beforeTermination`, and a second one ends that wait, so a
/// stuck drain cannot block the exit. The next command may start only after `finish` has waited for
/// the previous one's process tree, so the two do not overlap.
actor Supervisor {
    /// A signal gets its time when a thread handles it, which can be after its sender's tree is gone.
    private static let signalDelayNanoseconds: Int64 = 2_000_000_000

    private let reloadSignals: Set<Int32>
    private let stopSignal: Int32
    private var child: ChildProcess?
    private var startedNanoseconds: Int64?
    private var forwarded: Set<Int32> = []
    /// The last guarded command, if it is in kvctl's process group.
    private var groupMember: pid_t?
    /// When the signals of the last stopped tree arrive. It has no end until the tree is gone.
    private var stoppingNanoseconds: ClosedRange<Int64>?
    /// Whether the stop in progress has less than the grace period.
    private var isHurried: Bool = false
    /// The signal that has asked kvctl to terminate. No command starts after it.
    private(set) var endSignal: Int32?

    private var drain: (@Sendable () async -> Void)?
    /// Holds `endSignal` back from the command.
    private var draining: Task<Void, Never>?

    init(reloadSignals: Set<Int32> = [], stopSignal: Int32 = SIGTERM) {
        self.reloadSignals = reloadSignals
        self.stopSignal = stopSignal
    }

    /// Runs `body`, and makes its result kvctl's exit code.
    ///
    /// A termination signal goes to the running command. If there is none, it cancels `body`.
    ///
    /// - Parameters:
    ///   - reloadSignals: signals that request termination only until the first command starts.
    ///   - stopSignal: a signal that counts as TERM.
    ///   - body: starts the commands.
    static func supervise(
        reloadSignals: Set<Int32> = [], stopSignal: Int32 = SIGTERM,
        _ body: @escaping @Sendable (Supervisor) async throws -> Int32
    ) async throws {
        let signals = CaughtSignals(stopSignal: stopSignal)
        let supervisor = Supervisor(reloadSignals: reloadSignals, stopSignal: stopSignal)
        let work = Task { try await body(supervisor) }
        let forwarder = Task {
            for await signal in signals.arrivals where await supervisor.receive(signal) {
                work.cancel()
            }
        }
        defer { forwarder.cancel() }
        let status: Int32
        do {
            status = try await work.value
        } catch {
            guard !(error is CommandFailure), let number = await supervisor.endSignal else {
                throw error
            }
            status = 128 + number
        }
        if status != ExitStatus.success { throw CommandFailure("", status: status) }
    }

    /// Starts a command. A signal either prevents the start, which then throws, or reaches it.
    ///
    /// - Returns: the task that waits for the command's exit code. Call `finish` after it.
    func start(_ launch: @Sendable () throws(CommandFailure) -> ChildProcess) throws
        -> Task<Int32, Never>
    {
        precondition(child == nil, "the previous command is still running")
        guard endSignal == nil else { throw CancellationError() }
        let started: ChildProcess = try launch()
        child = started
        startedNanoseconds = CaughtSignals.now()
        forwarded = []
        isHurried = false
        groupMember = started.isGuarded && !started.hasOwnGroup ? started.pid : nil
        return Task { await started.wait() }
    }

    /// Sets what must finish before a termination signal reaches the command. A second one ends the
    /// wait.
    func beforeTermination(_ drain: @escaping @Sendable () async -> Void) { self.drain = drain }

    /// Waits for the rest of the tree of a command that has exited.
    func finish() async {
        if let notice = await child?.finish() {
            Output.printError(
                isHurried ? "killed the program, which was stuck with replaced values" : notice)
        }
        child = nil
        if let times = stoppingNanoseconds, times.upperBound == .max {
            stoppingNanoseconds =
                times.lowerBound...(CaughtSignals.now() + Self.signalDelayNanoseconds)
        }
    }

    /// Asks the command's tree to terminate, and kills it after its grace period or `limit`.
    /// Returns false if there is none.
    @discardableResult
    func stop(within limit: Duration? = nil) -> Bool {
        guard let child else { return false }
        let now: Int64 = CaughtSignals.now()
        let earlier: Int64? = stoppingNanoseconds.flatMap { $0.contains(now) ? $0.lowerBound : nil }
        stoppingNanoseconds = (earlier ?? now)...Int64.max
        isHurried = isHurried || limit != nil
        child.stop(within: limit)
        return true
    }

    /// Sends a signal that does not request termination.
    func notify(_ number: Int32) { child?.notify(number) }

    func isIgnored(_ number: Int32) -> Bool { child?.stillIgnores(number) == true }

    /// Whether a signal that kvctl received explains a command's exit.
    func isCausedBySignal(_ status: Int32) -> Bool {
        // QUIT is the graceful stop of nginx and php-fpm.
        endSignal != nil || forwarded.contains(status == 0 ? SIGQUIT : status - 128)
    }

    /// Forwards a signal. Returns whether it asks kvctl to terminate while no command runs.
    @discardableResult
    func receive(_ signal: CaughtSignals.Arrival) -> Bool {
        guard !isFromCommand(signal) else { return false }
        let number: Int32 = signal.number == stopSignal ? SIGTERM : signal.number
        let isFinal: Bool =
            (number == SIGTERM || signal.requestsTermination)
            && (startedNanoseconds == nil || !reloadSignals.contains(number))
        let drain: (@Sendable () async -> Void)? = isFinal ? self.drain.take() : nil
        if isFinal {
            endSignal = signal.number
            draining?.cancel()
        }
        guard let child, let startedNanoseconds else { return isFinal }
        forwarded.insert(signal.number)
        // The terminal has already sent it to a command that was in kvctl's process group then.
        guard
            !signal.isFromTerminal || signal.nanoseconds < startedNanoseconds
                || getpgid(child.pid) != getpgrp()
        else { return false }
        if let drain {
            draining = Task {
                await drain()
                if !Task.isCancelled { self.child?.forward(number, isFinal: isFinal) }
            }
        } else {
            child.forward(number, isFinal: isFinal)
        }
        return false
    }

    /// Whether a command in kvctl's process group has sent the signal. A sender that has exited
    /// cannot be traced. During a stop, when scripts clean up, its signal is ignored: a user can
    /// repeat a signal, but cannot take back kvctl's exit.
    private func isFromCommand(_ signal: CaughtSignals.Arrival) -> Bool {
        guard let groupMember else { return false }
        if signal.sender == groupMember { return true }
        return switch ProcessGroup.sender(signal.sender) {
        case .descendant: true
        case .stranger: false
        case .gone: stoppingNanoseconds?.contains(signal.nanoseconds) == true
        }
    }
}
