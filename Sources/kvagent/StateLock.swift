import FoundationEssentials
import Glibc
import Logging
import MartletClientCommand

/// Gives a state directory to one process. Two agents would resume the same lease, and delete each
/// other's keys.
///
/// It is a POSIX record lock, because commands do not inherit one, and the kernel names its holder.
struct StateLock {
    /// A predecessor that was signalled a moment ago may still be exiting.
    private static let patience: Duration = .seconds(3)
    private static let pollInterval: Duration = .milliseconds(50)

    let directory: String

    private var path: String { directory + "/lock" }

    private static var wholeFile: flock {
        var lock = flock()
        lock.l_type = Int16(F_WRLCK)
        return lock
    }

    /// Whether an agent owns the directory. The owner must not ask: closing the file ends its lock.
    var isHeld: Bool {
        let descriptor: Int32 = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return Self.holder(of: descriptor) != nil
    }

    /// Creates the directory, and locks it until the process exits. Returns early if the task is
    /// cancelled.
    func acquire(log: Logger) async throws(CommandFailure) {
        do {
            try FileManager.default.createDirectory(
                atPath: directory, withIntermediateDirectories: true)
        } catch {
            throw CommandFailure(
                "cannot create the state directory \(directory): \(error); check --state")
        }
        let descriptor: Int32 = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return warn(errno, log) }
        let deadline: ContinuousClock.Instant = .now + Self.patience
        repeat {
            var lock: flock = Self.wholeFile
            guard fcntl(descriptor, F_SETLK, &lock) != 0 else { return }
            guard errno == EAGAIN || errno == EACCES else { return warn(errno, log) }
            if .now >= deadline, let holder = Self.holder(of: descriptor) {
                let name: String =
                    holder > 0 ? "process \(holder)" : "in another container or machine"
                throw CommandFailure(
                    "another kvagent (\(name)) uses the state directory \(directory); add your "
                        + "definitions to that agent, or give this one its own --state, --node, --http and --dns"
                )
            }
        } while (try? await Task.sleep(for: Self.pollInterval)) != nil
    }

    /// The agent also runs on a read-only or full disk.
    private func warn(_ code: Int32, _ log: Logger) {
        log.warning(
            "cannot lock the state directory against a second agent; check --state",
            metadata: ["file": "\(path)", "cause": "\(String(cString: strerror(code)))"])
    }

    private static func holder(of descriptor: Int32) -> pid_t? {
        var lock: flock = wholeFile
        return fcntl(descriptor, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK ? lock.l_pid : nil
    }
}
