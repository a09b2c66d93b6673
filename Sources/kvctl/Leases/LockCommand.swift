import ArgumentParser
import KVClient

/// `kvctl lock`.
struct LockCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock", abstract: "Hold a lock while a command runs.",
        discussion: """
            Acquires the lock in FIFO order and starts the command. The lock is released when the \
            command exits, or within --ttl plus --grace if kvctl is killed. If the lock is lost, \
            the command receives TERM, and after --grace it is killed with all its child \
            processes. Exits with the command's exit code, or with 1 after a loss.

            Without a command, prints the lock's key and holds the lock until a signal arrives.

            ETCD_LOCK_REV gives the command a fencing token that increases with each holder. The \
            protected resource should reject older tokens, because a paused command can briefly \
            continue after losing the lock.

              kvctl lock backups/nightly -- ./backup.sh
              kvctl lock backups/nightly --timeout 0 -- ./backup.sh
            """)

    @OptionGroup var options: LockOptions
    @OptionGroup var globals: GlobalOptions

    @Argument(help: "The lock's name.")
    var name: String

    @Argument(parsing: .remaining, help: "The command and its arguments.")
    var command: [String] = []

    func run() async throws {
        try await LockHolder(
            globals: globals, options: options, name: name, proposal: nil, command: command
        ).run()
    }
}

/// `kvctl elect`.
struct ElectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "elect", abstract: "Campaign in a leader election, or observe one.",
        discussion: """
            Candidates are elected in FIFO order. Once elected, kvctl runs the command. Without a \
            command, it prints its key and proposal and leads until a signal arrives. In other \
            respects it behaves like `kvctl lock`.

            With --listen, prints the current leader and every leader change.

              kvctl elect scheduler "$(hostname)" -- ./scheduler
              kvctl elect scheduler --listen
            """)

    @Flag(name: .shortAndLong, help: "Observe the election without campaigning.")
    var listen = false

    @OptionGroup var options: LockOptions
    @OptionGroup var globals: GlobalOptions

    @Argument(help: "The election's name.")
    var name: String

    @Argument(help: "The value that observers see for this candidate.")
    var proposal: String?

    @Argument(parsing: .postTerminator, help: "A command and its arguments.")
    var command: [String] = []

    func validate() throws {
        if listen, proposal != nil || !command.isEmpty {
            throw ValidationError(
                "--listen cannot be combined with a proposal or a command")
        }
        if !listen, proposal == nil {
            throw ValidationError(
                "the proposal is missing; run kvctl elect NAME PROPOSAL, or add --listen")
        }
    }

    func run() async throws {
        guard listen else {
            return try await LockHolder(
                globals: globals, options: options, name: name, proposal: (proposal ?? "").rawBytes,
                command: command
            ).run()
        }
        let client: KVClient = try globals.makeClient()
        Task { await LockHolder.noteTwin(of: name, client) }
        try await client.followLeader(of: name.rawBytes, onInterruption: LockHolder.report) {
            leader in
            guard let leader else { return Output.note("kvctl: the election has no leader") }
            var response = Etcd.RangeResponse()
            response.kvs = [leader]
            response.count = 1
            Output.write(globals.printer.get(response))
        }
    }
}
