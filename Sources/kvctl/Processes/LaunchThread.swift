import Dispatch
import Glibc

/// The thread that starts all commands.
///
/// A process inherits its scheduling settings from the thread that starts it. Dispatch changes the
/// nice value of its workers, and without privileges they cannot return to a negative one. This
/// thread keeps the settings of the thread that created it.
final class LaunchThread: @unchecked Sendable {
    /// The semaphores hand `job` and `result` back and forth.
    private let requested: DispatchSemaphore = .init(value: 0)
    private let finished: DispatchSemaphore = .init(value: 0)
    private var job: (() -> pid_t)?
    private var result: pid_t = 0
    private var creationError: Int32 = 0

    init() {
        // The thread inherits this mask, so it never takes a signal that another one waits for.
        var (all, before): (sigset_t, sigset_t) = (sigset_t(), sigset_t())
        sigfillset(&all)
        pthread_sigmask(SIG_SETMASK, &all, &before)
        defer { pthread_sigmask(SIG_SETMASK, &before, nil) }
        var thread: pthread_t = 0
        creationError = pthread_create(
            &thread, nil,
            { pointer in
                if let pointer {
                    Unmanaged<LaunchThread>.fromOpaque(pointer).takeRetainedValue().serve()
                }
                return nil
            }, Unmanaged.passRetained(self).toOpaque())
    }

    /// Returns a process ID, or a negative errno value, as `launch` does. Calls must not overlap.
    func run(_ launch: () -> pid_t) -> pid_t {
        guard creationError == 0 else { return -creationError }
        withoutActuallyEscaping(launch) { launch in
            job = launch
            requested.signal()
            finished.wait()
        }
        return result
    }

    private func serve() {
        while true {
            requested.wait()
            runJob()
            finished.signal()
        }
    }

    /// Not inlined, because the closure must be released before `run` continues.
    @inline(never)
    private func runJob() {
        if let launch = job.take() { result = launch() }
    }
}
