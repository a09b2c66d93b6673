import CGuard
import ClientCommand
import Dispatch
import Glibc
import Settings

/// A command that kvctl has started.
struct ChildProcess: Sendable {
    let pid: pid_t
    /// For a guarded command, the descriptor by which the guard detects kvctl's exit.
    private var lifeDescriptor: Int32?

    /// The source of a command's stdin.
    enum Input {
        case inherited
        case bytes([UInt8])
    }

    /// The signals that kvctl catches or ignores, which are reset to their defaults for the
    /// command.
    private static let defaults = ([SIGPIPE] + CaughtSignals.numbers)
        .filter { martlet_outlives_terminal($0) == 0 }

    /// Starts a command, which is looked up in PATH.
    ///
    /// - Parameters:
    ///   - environment: variables to add to kvctl's own; nil removes one.
    ///   - reason: the file in which the command can explain a failure.
    static func start(
        _ command: [String], input: Input = .inherited, environment: [String: String?] = [:],
        reason: ReasonFile? = nil
    ) throws(CommandFailure) -> ChildProcess {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        var descriptor: Int32 = -1
        defer { if descriptor >= 0 { close(descriptor) } }
        if case .bytes(let bytes) = input {
            descriptor = try unnamedFile(bytes)
            posix_spawn_file_actions_adddup2(&actions, descriptor, STDIN_FILENO)
        }
        if let reason {
            posix_spawn_file_actions_adddup2(
                &actions, reason.descriptor, ReasonFile.commandDescriptor)
        }
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var defaults = sigset_t()
        sigemptyset(&defaults)
        for number in Self.defaults { sigaddset(&defaults, number) }
        posix_spawnattr_setsigdefault(&attributes, &defaults)
        // Clear the mask, because the threads of kvctl's pools block some signals.
        var blocked = sigset_t()
        sigemptyset(&blocked)
        posix_spawnattr_setsigmask(&attributes, &blocked)
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK))

        let arguments = CStrings(command.map(\.rawBytes))
        let variables = CStrings(merged(environment))
        var pid: pid_t = 0
        let error = FileIO.withPath(command[0].rawBytes) { program in
            posix_spawnp(
                &pid, program, &actions, &attributes, arguments.pointers, variables.pointers)
        }
        guard error == 0 else { throw failure(command, error) }
        return ChildProcess(pid: pid)
    }

    /// Starts a command that must not outlive kvctl, and whose children must not outlive it; see
    /// `CGuard`. The returned process is the guard, which forwards signals and the exit code.
    ///
    /// - Parameter grace: the time from TERM to KILL when the command is stopped; nil for no KILL.
    static func startGuarded(
        _ command: [String], environment: [String: String?] = [:], grace: Duration? = nil
    ) throws(CommandFailure) -> ChildProcess {
        let arguments = CStrings(command.map(\.rawBytes))
        let variables = CStrings(merged(environment))
        var life: Int32 = -1
        let pid = martlet_start_guarded(
            arguments.pointers, variables.pointers, defaults, Int32(defaults.count),
            grace.map { Int64($0 / .nanoseconds(1)) } ?? -1, &life)
        guard pid > 0 else { throw failure(command, -pid) }
        return ChildProcess(pid: pid, lifeDescriptor: life)
    }

    private static func failure(_ command: [String], _ error: Int32) -> CommandFailure {
        CommandFailure(
            "cannot start \(command[0]): \(String(cString: strerror(error)))"
                + (error == E2BIG ? "; the arguments and variables are too large together" : ""))
    }

    /// Waits for the command to exit.
    ///
    /// - Returns: the exit code, or 128 plus the signal number, as in a shell.
    func wait() async -> Int32 {
        await withCheckedContinuation { continuation in
            DispatchQueue.global().async {
                var status: Int32 = 0
                while waitpid(pid, &status, 0) < 0, errno == EINTR {}
                if let lifeDescriptor { close(lifeDescriptor) }
                let signal = status & 0x7f
                continuation.resume(returning: signal == 0 ? status >> 8 & 0xff : 128 + signal)
            }
        }
    }

    func signal(_ number: Int32) {
        kill(pid, number)
    }

    /// Sends TERM to a guarded command, and KILL after its grace period.
    func stop() {
        precondition(lifeDescriptor != nil, "only a guarded command can be stopped")
        martlet_guard_stop(pid)
    }

    /// Sends a signal to a guarded command, without treating it as a request to terminate.
    func notify(_ number: Int32) {
        precondition(lifeDescriptor != nil, "only a guarded command can be notified")
        martlet_guard_send(pid, number)
    }

    /// Creates an unlinked temporary file. Unlike a pipe, it cannot block kvctl or raise SIGPIPE if
    /// the command does not read it.
    static func unnamedFile(_ bytes: [UInt8]) throws(CommandFailure) -> Int32 {
        let directory = EnvironmentDefaults.environment("TMPDIR") ?? "/tmp"
        var template = "\(directory)/kvctl-XXXXXX".rawBytes.map { CChar(bitPattern: $0) } + [0]
        let descriptor = mkstemp(&template)
        guard descriptor >= 0 else { throw FileIO.failure("cannot write to", directory) }
        unlink(template)
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        do throws(CommandFailure) {
            try FileIO.writeAll(bytes, to: descriptor, name: directory)
        } catch {
            close(descriptor)
            throw error
        }
        lseek(descriptor, 0, SEEK_SET)
        return descriptor
    }

    /// The environment with the changes applied, preserving bytes that are not UTF-8.
    private static func merged(_ changes: [String: String?]) -> [[UInt8]] {
        var variables: [String] = []
        var entry = environ
        while let text = entry.pointee {
            let variable = String(rawCString: text)
            let name = variable.utf8.prefix { $0 != UInt8(ascii: "=") }
            if changes[String(Substring(name))] == nil { variables.append(variable) }
            entry += 1
        }
        for (name, value) in changes.sorted(by: { $0.key < $1.key }) {
            if let value { variables.append("\(name)=\(value)") }
        }
        return variables.map(\.rawBytes)
    }
}

/// A null-terminated array of C strings. It owns the strings and frees them in `deinit`, which is
/// safe because spawning a process does not retain the pointers.
private final class CStrings {
    let pointers: [UnsafeMutablePointer<CChar>?]

    init(_ texts: [[UInt8]]) {
        pointers = texts.map { text in FileIO.withPath(text) { strdup($0) } } + [nil]
    }

    deinit {
        for pointer in pointers { free(pointer) }
    }
}
