import CMartletGuard
import Glibc
import MartletClientCommand
import Synchronization

/// What kvctl was started with. Its libraries later open descriptors and ignore SIGPIPE.
struct Inheritance {
    /// `Entry` reads this first, on the main thread.
    static let atStart = Inheritance()

    let descriptors: [Int32] = numbers(in: "/proc/self/fd").filter { fcntl($0, F_GETFD) == 0 }
    /// The signals that a command gets with their default action.
    let defaultSignals: [Int32]

    private init() {
        // While SIGCHLD is ignored, the kernel discards exit codes.
        signal(SIGCHLD, SIG_DFL)
        let pipeAction: sig_t? = signal(SIGPIPE, SIG_DFL)
        signal(SIGPIPE, pipeAction)
        defaultSignals =
            CaughtSignals.numbers.filter { martlet_outlives_terminal($0) == 0 }
            + (pipeAction == nil ? [SIGPIPE] : [])
    }
}

/// kvctl's child processes: those that it has started, and the orphans that it adopts as PID 1 or
/// from a killed guard.
enum Children {
    /// The started processes that nobody has waited for, each with its wait status once reaped.
    private static let started: Mutex<[pid_t: Int32?]> = Mutex([:])

    /// - Parameter launch: returns a process ID, or a negative errno value.
    static func start(_ launch: () -> pid_t) -> pid_t {
        started.withLock { started in
            let pid: pid_t = launch()
            if pid > 0 { started[pid] = .some(nil) }
            return pid
        }
    }

    /// Blocks until a child exits, and returns its wait status.
    @discardableResult
    static func wait(for pid: pid_t) -> Int32 {
        var info: siginfo_t = siginfo_t()
        while waitid(P_PID, id_t(pid), &info, WEXITED | WNOWAIT) < 0, errno == EINTR {}
        return started.withLock { started in
            if case let status?? = started.removeValue(forKey: pid) { return status }
            var status: Int32 = 0
            waitpid(pid, &status, WNOHANG)
            return status
        }
    }

    static func reap() {
        started.withLock { started in
            var status: Int32 = 0
            while case let pid = waitpid(-1, &status, WNOHANG), pid > 0 {
                if started[pid] != nil { started[pid] = status }
            }
        }
    }

    /// Lists the children that kvctl has not started, and sends them a signal unless that is 0.
    static func adopted(except spared: [pid_t] = [], signal: Int32 = 0) -> [pid_t] {
        started.withLock { started in
            var info: siginfo_t = siginfo_t()
            return numbers(in: "/proc").filter {
                started[$0] == nil && !spared.contains($0)
                    && waitid(P_PID, id_t($0), &info, WEXITED | WNOHANG | WNOWAIT) == 0
                    && kill($0, signal) == 0
            }
        }
    }
}

private func numbers(in directory: String) -> [Int32] {
    (FileIO.names(inDirectory: Array(directory.utf8)) ?? []).compactMap {
        Int32(String(decoding: $0, as: UTF8.self))
    }
}
