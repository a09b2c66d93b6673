import Glibc
import MartletClientCommand

/// The command of `--check` or `--ready-command`.
struct ShellCheck {
    let flag: String
    let command: String
    let timeout: Duration

    /// Returns why it has failed, or nil. Its output may hold secrets, and goes only to stderr.
    func run(environment: [String: String]) async throws(CommandFailure) -> String? {
        let child: ChildProcess = try ChildProcess.startGuarded(
            ["/bin/sh", "-c", command], as: .check, environment: environment, grace: .zero)
        let timer: Task<Void, any Error> = Task {
            try await Task.sleep(for: timeout)
            child.notify(SIGKILL)
        }
        let status: Int32 = await withTaskCancellationHandler {
            await child.wait()
        } onCancel: {
            child.notify(SIGKILL)
        }
        timer.cancel()
        child.stop()
        await child.finish()
        guard status != 0 else { return nil }
        return (try? await timer.value) == nil
            ? "\(flag) exits with \(status)"
            : "\(flag) did not finish within \(timeout.components.seconds) s"
    }
}
