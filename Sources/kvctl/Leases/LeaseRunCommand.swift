import ArgumentParser
import MartletClientCommand

/// `kvctl lease run`: keys that exist for as long as a command runs.
struct LeaseRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Hold a lease while a command runs.",
        discussion: """
            Grants a lease, writes the keys with it and starts the command. The lease is renewed \
            while the command runs and revoked when it exits. A lost lease is replaced, and a \
            deleted key is written again. If another client overwrites a key, kvctl waits until \
            that value is deleted. Exits with the command's exit code.

            INT, TERM, HUP, QUIT, USR1 and USR2 are forwarded to the command. Termination signals \
            also take effect before it starts. The command never outlives its registration: it \
            receives TERM if kvctl is killed. If a signal ends the command, its remaining child \
            processes receive TERM too, and KILL after 30 s.

              kvctl lease run --ttl 10s --put /services/web/1=10.0.0.1:80 -- ./server
            """)

    private static let grace: Duration = .seconds(30)

    @OptionGroup var registration: RegistrationOptions
    @OptionGroup var globals: GlobalOptions

    @Argument(parsing: .postTerminator, help: "The command and its arguments.")
    var command: [String] = []

    func validate() throws {
        if command.isEmpty { throw ValidationError("the command is missing; put it after --") }
    }

    func run() async throws {
        let client = try globals.makeClient()
        let keys = KeyRegistration(client, registration)
        try await Supervisor.supervise { supervisor in
            do {
                try await keys.start()
                let exit = try await supervisor.start { () throws(CommandFailure) in
                    try ChildProcess.startGuarded(command, as: .leaseHolder, grace: Self.grace)
                }
                await keys.setRegistered(true)
                let status: Int32 = await exit.value
                await keys.end()
                await supervisor.finish()
                return status
            } catch {
                await keys.end()
                throw error
            }
        }
    }
}
