import Glibc

/// What a program needs as PID 1 of a container.
package enum FirstProcess {
    /// Linux drops every signal for which PID 1 has no handler. This installs one that exits with
    /// the code that a shell reports for the default action. Later handlers replace it.
    package static func exitOnSignals() {
        guard getpid() == 1 else { return }
        for number in [SIGHUP, SIGINT, SIGQUIT, SIGTERM] {
            var present: sigaction = sigaction()
            sigaction(number, nil, &present)
            if present.__sigaction_handler.sa_handler == nil { signal(number) { _exit(128 + $0) } }
        }
    }
}
