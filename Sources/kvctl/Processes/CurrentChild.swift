import ClientCommand

/// Tracks the running command, so that signals can be forwarded to it.
actor CurrentChild {
    private var child: ChildProcess?
    private var startedNanoseconds: Int64 = 0
    private(set) var endSignal: Int32?

    /// Starts and records a command atomically: a signal either prevents the start or reaches the
    /// command. Returns nil after a termination signal.
    func start(
        _ start: @Sendable () throws(CommandFailure) -> ChildProcess
    ) throws(CommandFailure) -> ChildProcess? {
        guard endSignal == nil else { return nil }
        let child = try start()
        self.child = child
        startedNanoseconds = CaughtSignals.now()
        return child
    }

    var isRunning: Bool { child != nil }

    /// Forgets the command after it was reaped, because its process ID can be reused.
    func ended() { child = nil }

    /// Forwards a signal, unless the terminal has already sent it to the command.
    func forward(_ signal: CaughtSignals.Arrival) {
        if signal.requestsTermination { endSignal = signal.number }
        let isOlder = signal.nanoseconds < startedNanoseconds
        if let child, !signal.isFromTerminal || isOlder { child.signal(signal.number) }
    }
}
