/// How clients find the program of `kvctl run`: by the keys of `--put`, or by those of `--service`.
protocol ProgramRegistration: Actor {
    /// Puts the program into service or takes it out, in the background. Errors are retried.
    ///
    /// - Parameter observe: called with the state in the store, once that agrees.
    func setRegistered(_ isWanted: Bool, observe: @escaping @Sendable (Bool) -> Void)

    /// Takes the program out of service for good, and returns once it has been out for this long.
    func drain(for time: Duration) async

    /// Revokes the lease, even if a signal has cancelled the task.
    func end() async
}
