import ArgumentParser
import EtcdWire
import KVClient
import KVCore

/// `kvctl auth …`.
struct AuthCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "auth", abstract: "Enable, disable or inspect authentication.",
        subcommands: [Enable.self, Disable.self, Status.self])

    private static let check = "kvctl auth status"

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "enable", abstract: "Require authentication for every request.",
            discussion:
                "The user root must exist (kvctl user add root). It is granted the root role.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            try await globals.change(
                "Authentication Enabled", check: AuthCommand.check
            ) { client throws(KVClientError) in
                do throws(KVClientError) {
                    return try await client.authEnable()
                } catch {
                    guard error.matches(.rootRoleNotGranted) else { throw error }
                }
                do throws(KVClientError) {
                    try await client.roleAdd("root")
                } catch {
                    guard error.matches(.roleExists) else { throw error }
                }
                try await client.userGrantRole("root", to: "root")
                return try await client.authEnable()
            }
        }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "disable",
            abstract: "Disable authentication, giving every client full access.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            try await globals.change("Authentication Disabled", check: AuthCommand.check) {
                client throws(KVClientError) in
                try await client.authDisable()
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show whether authentication is enabled.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let status = try await globals.makeClient().authStatus()
            Output.write(globals.printer.authStatus(status))
        }
    }
}
