import ArgumentParser
import ClientCommand
import KVClient
import Settings

/// `kvctl lease run`: keys that exist for as long as a command runs.
struct LeaseRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Hold a lease while a command runs.",
        discussion: """
            Grants a lease, writes the keys with it and starts the command. The lease is renewed \
            while the command runs and revoked when it exits. A lost lease is replaced, and the \
            keys are written again. Exits with the command's exit code.

            INT, TERM, HUP, QUIT, USR1 and USR2 are forwarded to the command. Termination signals \
            also take effect before it starts. The command never outlives its registration: it \
            receives TERM if kvctl is killed. If a signal ends the command, its remaining child \
            processes receive TERM too.

              kvctl lease run --ttl 10s --put /services/web/1=10.0.0.1:80 -- ./server
            """)

    @Option(help: "Lease TTL, such as 30s: the time until the keys expire if kvctl is killed.")
    var ttl: LeaseTTL = .standard

    @Option(
        help: ArgumentHelp(
            "A key and value to attach to the lease. Repeatable.", valueName: "key=value"))
    var put: [KeyValueText] = []

    @OptionGroup var globals: GlobalOptions

    @Argument(parsing: .postTerminator, help: "The command and its arguments.")
    var command: [String] = []

    func validate() throws {
        if command.isEmpty { throw ValidationError("the command is missing; put it after --") }
        if ttl.seconds <= 0 { throw ValidationError("--ttl must be positive") }
    }

    func run() async throws {
        let client = try globals.makeClient()
        let pairs = put
        let session = LeaseSession(client, ttlSeconds: ttl.seconds, onChange: Self.report) {
            (client, lease) throws(KVClientError) in
            for pair in pairs { try await client.put(pair.key, pair.value, lease: lease) }
        }
        let signals = CaughtSignals()
        let current = CurrentChild()
        let starting = Task { try await session.start() }
        let forwarder = Task {
            for await signal in signals.arrivals {
                await current.forward(signal)
                if signal.requestsTermination { starting.cancel() }
            }
        }
        defer { forwarder.cancel() }
        let status: Int32
        do {
            try await starting.value
            let command = command
            let start = { @Sendable () throws(CommandFailure) in
                try ChildProcess.startGuarded(command)
            }
            guard let child = try await current.start(start) else { throw CancellationError() }
            status = await Self.hold(session, while: child, current)
        } catch {
            try? await session.end()
            if let number = await current.endSignal {
                throw CommandFailure("", status: 128 + number)
            }
            throw error
        }
        do throws(KVClientError) {
            try await session.end()
        } catch {
            if error.kind != .refused(.notFound) {
                Output.printError("\(error); the lease expires within \(ttl)")
            }
        }
        if status != 0 { throw CommandFailure("", status: status) }
    }

    /// Renews the lease until the command exits.
    private static func hold(
        _ session: LeaseSession, while child: ChildProcess, _ current: CurrentChild
    ) async -> Int32 {
        let keeper = Task {
            do throws(KVClientError) {
                try await session.run()
            } catch {
                Output.printError("stopped renewing the lease: \(error)")
            }
        }
        let status = await child.wait()
        await current.ended()
        keeper.cancel()
        await keeper.value
        return status
    }

    @Sendable
    private static func report(_ state: LeaseSession.State) {
        switch state {
        case .active(let id, let ttl):
            Output.note("kvctl: lease \(LeaseText.hex(id)) is active, TTL \(ttl) s")
        case .unsure(_, let error): Output.printError("\(error); retrying the renewal")
        case .lost(let id):
            Output.printError("lease \(LeaseText.hex(id)) was lost; granting a new one")
        case .reestablishing(let error): Output.printError("\(error); retrying the grant")
        case .idle, .ended: break
        }
    }
}

/// A `KEY=VALUE` argument. The value may contain further equals signs.
struct KeyValueText: ExpressibleByArgument, Equatable, Sendable {
    let key: [UInt8]
    let value: [UInt8]

    init?(argument: String) {
        let bytes = argument.rawBytes
        guard let mark = bytes.firstIndex(of: UInt8(ascii: "=")), mark > 0 else { return nil }
        key = Array(bytes[..<mark])
        value = Array(bytes[(mark + 1)...])
    }
}
