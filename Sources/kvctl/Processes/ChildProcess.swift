import CMartletGuard
import Dispatch
import Glibc
import MartletClientCommand
import MartletServiceProcess
import MartletSettings
import Synchronization

/// A command that kvctl has started.
///
/// A killed kvctl cannot stop its command, which would then run without its lock or registration.
/// `startGuarded` therefore puts a guard process between the two. The guard adopts the command's
/// orphans, takes kvctl's requests over a channel, and stops the whole tree if that channel closes.
/// If the guard is killed instead, `finish` kills the processes that it has left.
final class ChildProcess: Sendable {
    /// The process between kvctl and a command whose whole tree it manages; see `CGuard`.
    private struct Guard {
        let pid: pid_t
        let channel: Int32
        /// kvctl's other children at the start, which are not part of the tree.
        let unrelatedChildren: [pid_t]
        let stopSignal: Int32
        /// The message if the grace period ends before the tree does.
        let killNotice: String?
    }

    /// What a guarded command is run for.
    enum Purpose {
        /// kvctl stops and restarts it.
        case program
        /// It runs once.
        case job
        /// Like `job`, but no option sets its grace period.
        case leaseHolder
        /// It is killed with its guard, because no process may be left to enforce a grace period.
        case lockHolder
        /// It gets no input, output or inherited descriptors.
        case check

        /// See `ProcessGroup`.
        var hasOwnGroup: Bool { ProcessGroup.allowsOwn && (self == .program || self == .check) }
    }

    /// The source of a command's stdin.
    enum Input {
        case inherited
        case bytes([UInt8])
    }

    /// kvctl's choice of a cluster, which every command inherits.
    static let clusterVariables: Mutex<[String: String?]?> = Mutex(nil)

    let pid: pid_t
    let hasOwnGroup: Bool
    private let treeGuard: Guard?
    private let relay: NotificationRelay?

    var isGuarded: Bool { treeGuard != nil }

    private init(pid: pid_t, hasOwnGroup: Bool, treeGuard: Guard? = nil, relay: NotificationRelay?)
    {
        self.pid = pid
        self.hasOwnGroup = hasOwnGroup
        self.treeGuard = treeGuard
        self.relay = relay
    }

    deinit { if let treeGuard { close(treeGuard.channel) } }

    /// Starts a command, which is looked up in PATH.
    ///
    /// - Parameters:
    ///   - environment: variables to add to kvctl's own; nil removes one.
    ///   - reason: the file in which the command can explain a failure.
    ///   - hasOwnGroup: whether it leads a new process group.
    ///   - streams: the descriptors that become its stdin, stdout and stderr, in this order.
    static func start(
        _ command: [String], input: Input = .inherited, streams: [Int32] = [],
        environment: [String: String?] = [:],
        reason: ReasonFile? = nil, hasOwnGroup: Bool = false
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
        if ErrorCapture.descriptor != STDERR_FILENO {
            posix_spawn_file_actions_adddup2(&actions, ErrorCapture.descriptor, STDERR_FILENO)
        }
        for (number, stream) in streams.enumerated() {
            posix_spawn_file_actions_adddup2(&actions, stream, Int32(number))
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
        for number in Inheritance.atStart.defaultSignals { sigaddset(&defaults, number) }
        posix_spawnattr_setsigdefault(&attributes, &defaults)
        // Clear the mask, because the threads of kvctl's pools block some signals.
        var blocked = sigset_t()
        sigemptyset(&blocked)
        posix_spawnattr_setsigmask(&attributes, &blocked)
        let group: Int32 = hasOwnGroup ? POSIX_SPAWN_SETPGROUP : 0
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK | group))

        let arguments = CStrings(command.map(\.rawBytes))
        let variables = CStrings(merged(environment, relay: .shared))
        let pid: pid_t = Children.start {
            var pid: pid_t = 0
            let error: Int32 = FileIO.withPath(command[0].rawBytes) { program in
                posix_spawnp(
                    &pid, program, &actions, &attributes, arguments.pointers, variables.pointers)
            }
            return error == 0 ? pid : -error
        }
        guard pid > 0 else { throw CommandFailure(failure(command, -pid).text) }
        return ChildProcess(pid: pid, hasOwnGroup: hasOwnGroup, relay: .shared)
    }

    /// Starts a command whose process tree must not outlive kvctl. Call `finish` after its exit.
    ///
    /// - Parameter grace: the time from TERM to KILL when the tree is stopped.
    static func startGuarded(
        _ command: [String], as purpose: Purpose = .program, environment: [String: String?] = [:],
        grace: Duration, stopSignal: Int32 = SIGTERM
    ) throws(CommandFailure) -> ChildProcess {
        let arguments = CStrings(command.map(\.rawBytes))
        let relay: NotificationRelay? = purpose == .check ? nil : .shared
        relay?.commandWillStart()
        let variables = CStrings(merged(environment, relay: relay))
        let options: martlet_guard_options = martlet_guard_options(
            default_signals: Inheritance.atStart.defaultSignals.reduce(0) { $0 | 1 << UInt64($1) },
            grace_milliseconds: Int64(grace / .milliseconds(1)), stop_signal: stopSignal,
            death_signal: purpose == .lockHolder || purpose == .check ? SIGKILL : SIGTERM,
            is_quiet: purpose == .check, has_own_group: purpose.hasOwnGroup,
            error_descriptor: ErrorCapture.descriptor)
        let descriptors: [Int32] = purpose == .check ? [] : Inheritance.atStart.descriptors
        let unrelatedChildren: [pid_t] = Children.adopted()
        var channel: Int32 = -1
        let guardID: pid_t = Children.start {
            martlet_start_guarded(
                arguments.pointers, variables.pointers, descriptors + [-1], options, &channel)
        }
        guard guardID > 0 else { throw failure(command, -guardID) }
        let child = ChildProcess(
            pid: report(from: channel) ?? -ECHILD, hasOwnGroup: purpose.hasOwnGroup,
            treeGuard: Guard(
                pid: guardID, channel: channel, unrelatedChildren: unrelatedChildren,
                stopSignal: stopSignal, killNotice: killNotice(command, purpose, grace: grace)),
            relay: relay)
        guard child.pid > 0 else {
            Children.wait(for: guardID)
            throw failure(command, -child.pid)
        }
        return child
    }

    private static func killNotice(_ command: [String], _ purpose: Purpose, grace: Duration)
        -> String?
    {
        let notice: String =
            "killed \(command[0]) or its child processes, which did not exit within "
            + GoDuration.text(rounding: grace)
        return switch purpose {
        case .program, .job, .lockHolder: notice + "; raise --grace if they need longer"
        case .leaseHolder: notice
        case .check: nil
        }
    }

    /// Blocks for the guard's next report; nil if it was killed.
    private static func report(from channel: Int32) -> Int32? {
        var value: Int32 = 0
        while true {
            let count: Int = read(channel, &value, MemoryLayout<Int32>.size)
            // A guard that exits with unread requests causes one reset before its last report.
            let isTransient: Bool = count < 0 && (errno == EINTR || errno == ECONNRESET)
            if !isTransient { return count > 0 ? value : nil }
        }
    }

    /// The exit codes are those of shells and `env`.
    private static func failure(_ command: [String], _ error: Int32) -> CommandFailure {
        CommandFailure(
            "cannot start \(command[0]): \(String(cString: strerror(error)))"
                + (error == E2BIG ? "; the arguments and variables are too large together" : ""),
            status: error == ENOENT ? 127 : 126)
    }

    private func blocking<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            DispatchQueue.global().async { continuation.resume(returning: work()) }
        }
    }

    /// Waits for the command itself to exit.
    ///
    /// - Returns: the exit code, or 128 plus the signal number, as in a shell.
    func wait() async -> Int32 {
        let status: Int32 = await blocking { [self] in
            treeGuard.map { Self.report(from: $0.channel) ?? SIGKILL } ?? Children.wait(for: pid)
        }
        return status & 0x7f == 0 ? status >> 8 & 0xff : 128 + status & 0x7f
    }

    /// Waits until the tree is gone. The daemons of a command that has exited by itself stay,
    /// unless `stop` was called.
    ///
    /// - Returns: a message, if the end of the grace period has killed a process.
    @discardableResult
    func finish() async -> String? {
        defer { relay?.commandHasEnded() }
        guard let treeGuard else { return nil }
        martlet_guard_request(treeGuard.channel, .release, 0)
        return await blocking {
            let status: Int32 = Children.wait(for: treeGuard.pid)
            if status == 0 { return nil }
            if status >> 8 == martlet_guard_has_killed { return treeGuard.killNotice }
            while case let rest = Children.adopted(
                except: treeGuard.unrelatedChildren, signal: SIGKILL),
                !rest.isEmpty
            {
                for pid in rest { Children.wait(for: pid) }
            }
            return nil
        }
    }

    /// Passes on a signal that kvctl has received. TERM becomes the command's stop signal.
    ///
    /// - Parameter isFinal: whether it ends kvctl. An unguarded command's own group then gets it,
    ///   because nothing else would stop those processes.
    func forward(_ number: Int32, isFinal: Bool) {
        if isFinal, hasOwnGroup, !isGuarded { return _ = kill(-pid, number) }
        notify(number == SIGTERM ? treeGuard?.stopSignal ?? number : number)
        if let treeGuard { martlet_guard_request(treeGuard.channel, .signalled, Int64(number)) }
    }

    /// Sends a signal to the command, without treating it as a request to terminate.
    func notify(_ number: Int32) {
        guard let treeGuard else { return _ = kill(pid, number) }
        martlet_guard_request(treeGuard.channel, .send, Int64(number))
    }

    /// Whether the command has inherited an ignored signal from `nohup`, and installed no handler.
    /// A shell script cannot install one.
    func stillIgnores(_ number: Int32) -> Bool {
        guard martlet_outlives_terminal(number) != 0,
            let status = try? FileIO.read("/proc/\(pid)/status")
        else { return false }
        let words: [Substring] = String(rawBytes: status).split(whereSeparator: \.isWhitespace)
        let mask: Substring = words.drop { $0 != "SigIgn:" }.dropFirst().first ?? ""
        return (UInt64(mask, radix: 16) ?? 0) >> (number - 1) & 1 == 1
    }

    /// Asks the command and its orphans to stop, and kills them after the grace period or `limit`.
    func stop(within limit: Duration? = nil) {
        guard let treeGuard else { preconditionFailure("only a guarded command can be stopped") }
        relay?.commandWillStop()
        martlet_guard_request(
            treeGuard.channel, .stop, limit.map { Int64($0 / .milliseconds(1)) } ?? .max)
    }

    /// Creates an unlinked temporary file, in memory if there is no writable directory. Unlike a
    /// pipe, it cannot block kvctl or raise SIGPIPE if the command does not read it.
    static func unnamedFile(_ bytes: [UInt8]) throws(CommandFailure) -> Int32 {
        let directory = EnvironmentDefaults.environment("TMPDIR") ?? "/tmp"
        var template =
            "\(directory)/kvctl-XXXXXX".rawBytes.map { CChar(truncatingIfNeeded: $0) } + [0]
        var descriptor: Int32 = mkstemp(&template)
        if descriptor >= 0 { unlink(template) } else { descriptor = martlet_memory_file() }
        guard descriptor >= 0 else { throw FileIO.failure("cannot write to", directory) }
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
    private static func merged(_ changes: [String: String?], relay: NotificationRelay?) -> [[UInt8]]
    {
        var changes: [String: String?] = changes.merging(clusterVariables.withLock { $0 ?? [:] }) {
            own, _ in own
        }
        if let relay { changes[ServiceManager.socketVariable] = relay.name }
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
