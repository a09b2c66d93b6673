import Glibc

/// Ends a process whose computation does not terminate. It counts CPU time, so a process that
/// merely waits for a busy machine is never taken for a hung one.
package enum Watchdog {
    /// The signal that ends the process.
    package static let signal: Int32 = SIGPROF

    /// Lets this process use this much more CPU time, instead of what remained.
    package static func allow(cpuSeconds: Int) {
        // A process that was started from a Dispatch thread inherits its blocked signals.
        var signals = sigset_t()
        sigaddset(&signals, signal)
        pthread_sigmask(SIG_UNBLOCK, &signals, nil)
        var timer = itimerval()
        timer.it_value.tv_sec = cpuSeconds
        let status: Int32 = setitimer(__itimer_which_t(ITIMER_PROF.rawValue), &timer, nil)
        precondition(status == 0, "cannot set a CPU timer")
    }
}
