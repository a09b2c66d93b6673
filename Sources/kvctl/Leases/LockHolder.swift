import ClientCommand
import Glibc
import KVClient
import Settings

/// Holds a lock or leadership for `kvctl lock` and `kvctl elect`, while a command runs or until a
/// signal arrives.
struct LockHolder {
    let globals: GlobalOptions
    let name: [UInt8]
    let value: [UInt8]
    let ttlSeconds: Int64
    let command: [String]

    /// Runs the command, and exits with its exit code.
    func run() async throws {
        let client = try globals.makeClient()
        let current = CurrentChild()
        let idling = IdleWait()
        let holding = Task {
            try await client.withLock(name, value: value, ttlSeconds: ttlSeconds) { lock in
                try await work(client, lock, current, idling)
            }
        }
        let signals = CaughtSignals()
        let forwarder = Task {
            for await signal in signals.arrivals {
                await current.forward(signal)
                // A running command has received the signal. The lock is released when it exits.
                guard signal.requestsTermination, await !current.isRunning else { continue }
                if await !idling.end() { holding.cancel() }
            }
        }
        defer { forwarder.cancel() }
        let status: Int32
        do {
            status = try await holding.value
        } catch let error as LockLostError {
            throw CommandFailure("\(error)")
        } catch {
            if let number = await current.endSignal {
                throw CommandFailure("", status: 128 + number)
            }
            throw error
        }
        if status != 0 { throw CommandFailure("", status: status) }
    }

    private func work(
        _ client: KVClient, _ lock: LockHandle, _ current: CurrentChild, _ idling: IdleWait
    ) async throws -> Int32 {
        guard !command.isEmpty else {
            Output.write(globals.printer.get(try await client.range(.keys(.key(lock.key)))))
            await idling.wait()
            return 0
        }
        let command = command
        let environment = [
            "ETCD_LOCK_KEY": String(decoding: lock.key, as: UTF8.self),
            "ETCD_LOCK_REV": "\(lock.fencingToken)",
        ]
        let start = { @Sendable () throws(CommandFailure) in
            try ChildProcess.startGuarded(command, environment: environment)
        }
        guard let child = try await current.start(start) else { throw CancellationError() }
        let status = await withTaskCancellationHandler {
            await child.wait()
        } onCancel: {
            // Stop the command, because another client may acquire the lock at any time.
            child.signal(SIGTERM)
        }
        await current.ended()
        return status
    }
}

/// Waits for a termination signal when there is no command. That exit is a success.
private actor IdleWait {
    private var waiter: CheckedContinuation<Void, Never>?
    private var isOver = false

    /// Returns when `end` is called, or the task is cancelled.
    func wait() async {
        guard !isOver else { return }
        await withTaskCancellationHandler {
            await withCheckedContinuation { waiter = $0 }
        } onCancel: {
            Task { await end() }
        }
    }

    /// Ends the wait. Returns false if no task was waiting.
    @discardableResult
    func end() -> Bool {
        isOver = true
        defer { waiter = nil }
        waiter?.resume()
        return waiter != nil
    }
}
