import CMartletGuard
import Glibc
import MartletClientCommand
import Synchronization

/// For `--report-stderr`: a pipe that takes the place of every command's stderr; see `ctee.h`.
enum ErrorCapture {
    /// Nil without the flag.
    private static let writeEnd: Mutex<Int32?> = Mutex(nil)

    /// The stderr for a command.
    static var descriptor: Int32 { writeEnd.withLock { $0 } ?? STDERR_FILENO }

    static func begin() throws(CommandFailure) {
        var end: Int32 = -1
        let pid: pid_t = Children.start { martlet_start_tee(&end) }
        guard pid > 0 else {
            throw CommandFailure(
                "cannot start the copy of stderr: \(String(cString: strerror(-pid)))")
        }
        writeEnd.withLock { $0 = end }
        // In a container, the copy is killed as soon as kvctl has exited.
        atexit { ErrorCapture.take() }
    }

    /// The end of what was written since the last call.
    @discardableResult
    static func take() -> String {
        writeEnd.withLock { end in
            guard end != nil else { return "" }
            return String(unsafeUninitializedCapacity: Int(martlet_tee_capacity)) {
                martlet_take_tee_tail($0.baseAddress)
            }
        }
    }
}
