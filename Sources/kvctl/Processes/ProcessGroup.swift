import Glibc

/// The process group of kvctl's commands.
///
/// Programs signal their own group to stop their workers, as Apache and `trap 'kill 0'` do. A
/// command that kvctl must outlive therefore gets a group of its own. Two kinds stay in kvctl's, and
/// `Supervisor` ignores the signals that they send:
///
/// - One that runs once. `timeout` and CI runners cancel it through kvctl's group, and it must not
///   continue under a lock while kvctl is killed or frozen.
/// - One at a terminal. Only one group can read there and gets Ctrl-C and Ctrl-Z, and the rest of a
///   pipeline or a script needs that too.
enum ProcessGroup {
    /// The origin of a signal.
    enum Sender {
        case descendant, stranger
        /// It has exited, so its parent is unknown.
        case gone
    }

    private static let maxAncestors: Int = 1_024

    /// Whether a command can get a group of its own.
    ///
    /// The thread's status is read, because qemu-user replaces the process's, without a terminal.
    static let allowsOwn: Bool = ProcessStatus(of: "thread-self")?.hasTerminal == false

    static func sender(_ pid: pid_t) -> Sender {
        var process: pid_t = pid
        for _ in 0..<maxAncestors where process > 0 {
            guard let parent = ProcessStatus.parent(of: process) else { return .gone }
            if parent == getpid() { return .descendant }
            process = parent
        }
        return .stranger
    }
}
