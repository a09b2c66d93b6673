import ArgumentParser
import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings
import Synchronization

/// The options that `kvctl lock` and `kvctl elect` share.
struct LockOptions: ParsableArguments {
    @Option(
        help:
            "Give up the lock if it cannot be renewed for this long. The lease lasts --grace longer."
    )
    var ttl: LeaseTTL = .standard

    @Option(
        help: "Exit with 4 if another client is still the holder after this long. 0 tries once.")
    var timeout: DurationArgument?

    @Option(help: "The time between TERM and KILL for the command's processes.")
    var grace = DurationArgument(.seconds(5))

    func validate() throws {
        if ttl.seconds <= 0 { throw ValidationError("--ttl must be positive") }
    }
}

/// Holds a lock or leadership for `kvctl lock` and `kvctl elect`, while a command runs or until a
/// signal arrives.
///
/// `KVClient.withLock` queues for the lock and renews its lease. The command starts once the lock
/// is held, and the lock is released after the command has exited. If the lock is lost, the command
/// gets TERM, and KILL after the grace period. It runs under a guard process, which also stops it
/// if kvctl is killed. The lease outlasts that grace period. A paused command or a revoked lease can
/// still cause an overlap, so the command receives the fencing token in `ETCD_LOCK_REV`.
struct LockHolder {
    let globals: GlobalOptions
    let options: LockOptions
    let name: String
    /// Nil for a lock, whose key names its owner instead.
    let proposal: [UInt8]?
    let command: [String]

    /// Runs the command, and exits with its exit code.
    func run() async throws {
        guard !name.isEmpty else {
            throw CommandFailure.usage("the name is empty; check for an unset variable")
        }
        let client: KVClient = try globals.makeClient()
        let value: [UInt8] = proposal ?? Array(ApplicationKeys.encoded(ProcessIdentity.current))
        let hint = Task {
            await Self.noteTwin(of: name, client)
            try await noteHolder(client, except: value)
        }
        defer { hint.cancel() }
        try await Supervisor.supervise { supervisor in
            let isIdle = Atomic<Bool>(false)
            let isHolder = Atomic<Bool>(false)
            do {
                return try await client.withLock(
                    name.rawBytes, value: value, ttlSeconds: options.ttl.seconds,
                    graceSeconds: options.grace.wholeSeconds,
                    timeout: options.timeout?.duration, onInterruption: Self.report
                ) { lock in
                    isHolder.store(true, ordering: .relaxed)
                    guard command.isEmpty else { return try await runCommand(lock, supervisor) }
                    var pair = try await client.range(.keys(.key(lock.key)))
                    // Scripts expect etcdctl's empty value.
                    if proposal == nil, !pair.kvs.isEmpty { pair.kvs[0].value = Data() }
                    isIdle.store(true, ordering: .relaxed)
                    Output.write(globals.printer.get(pair))
                    while true { try await Task.sleep(for: .seconds(86_400)) }
                }
            } catch let error as LockLostError {
                guard !isHolder.load(ordering: .relaxed) else { throw CommandFailure("\(error)") }
                throw CommandFailure(
                    "stopped waiting for \(name.shellQuoted): "
                        + (error.cause.map { "\($0)" } ?? "the waiter's lease has ended"))
            } catch let error as LockTimeoutError {
                let holder: Etcd.KeyValue? = try? await client.range(.keys(.key(error.holder))).kvs
                    .first
                throw CommandFailure(
                    "\(name.shellQuoted) is held by \(Self.describe(error.holder, holder))",
                    status: ExitStatus.timedOut)
            } catch {
                // Without a command, a signal is the regular way to release the lock.
                guard Task.isCancelled, isIdle.load(ordering: .relaxed) else { throw error }
                return ExitStatus.success
            }
        }
    }

    static func report(_ interruption: KVClientError) {
        Output.printError("\(interruption); retrying")
    }

    /// Prints a hint if a lock is held whose name differs only by a leading slash. The two locks do
    /// not exclude each other.
    static func noteTwin(of name: String, _ client: KVClient) async {
        guard let twin = SlashHint.twin(of: name.rawBytes),
            let holder = try? await client.leader(of: twin), holder.lease != 0
        else { return }
        SlashHint.note(
            "\(String(rawBytes: twin).shellQuoted) is held, and is not the same as "
                + "\(name.shellQuoted); did you mean that name?")
    }

    private static func describe(_ key: some Sequence<UInt8>, _ pair: Etcd.KeyValue?) -> String {
        String(rawBytes: key).shellQuoted
            + (pair.flatMap(ProcessIdentity.of).map { " (process \($0.pid) on \($0.host))" } ?? "")
    }

    private func noteHolder(_ client: KVClient, except own: [UInt8]) async throws {
        try await Task.sleep(for: .seconds(1))
        guard let holder = try await client.leader(of: name.rawBytes) else { return }
        guard holder.lease == 0 else {
            if holder.value.elementsEqual(own) { return }
            return Output.note("kvctl: waiting for \(Self.describe(holder.key, holder))")
        }
        // Every key under the lock's name is in its queue, and one without a lease never leaves.
        Output.printError(
            "waiting for \(String(rawBytes: holder.key).shellQuoted), which has no lease and blocks "
                + "the lock for ever; choose a name under which no data is stored")
    }

    private func runCommand(_ lock: LockHandle, _ supervisor: Supervisor) async throws -> Int32 {
        let environment: [String: String] = [
            "ETCD_LOCK_KEY": String(decoding: lock.key, as: UTF8.self),
            "ETCD_LOCK_REV": "\(lock.fencingToken)",
        ]
        let exit = try await supervisor.start { () throws(CommandFailure) in
            try ChildProcess.startGuarded(
                command, as: .lockHolder, environment: environment, grace: options.grace.duration)
        }
        // While the command runs, only the loss of the lock cancels this task.
        return await withTaskCancellationHandler {
            let status: Int32 = await exit.value
            await supervisor.finish()
            return status
        } onCancel: {
            Task {
                guard await supervisor.stop() else { return }
                Output.printError(
                    "\(name.shellQuoted) was lost; the command receives TERM now, and KILL in "
                        + "\(options.grace)")
            }
        }
    }
}
