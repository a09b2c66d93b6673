import ArgumentParser
import Glibc
import KVClient
import MartletClientCommand
import MartletSettings

/// `kvctl user …`.
struct UserCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user", abstract: "Manage users and their roles.",
        subcommands: [
            Add.self, Delete.self, Get.self, List.self, ChangePassword.self, GrantRole.self,
            RevokeRole.self,
        ])

    /// The command that shows whether a change with an unknown outcome was applied.
    static func check(_ user: NameText) -> String { "kvctl user get \(user.text.shellQuoted)" }

    /// Prompts for a new password, or reads the first line of stdin if that is not a terminal.
    private static func newPassword(of user: String) throws -> String {
        guard !Output.isTerminal(STDIN_FILENO) else {
            return try PasswordPrompt.askForNew(of: user)
        }
        var lines = InputLines()
        guard let line = try lines.next(), !line.isEmpty else {
            throw CommandFailure.usage(
                "no password for \(user) on stdin; pipe it in as the first line")
        }
        return String(rawBytes: line)
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Add a user.",
            discussion: "Prompts for the password, or reads it from the first line of stdin.")

        @Argument(help: ArgumentHelp("The user's name.", valueName: "name[:password]"))
        var name: NameText

        @Flag(help: "Create a user without a password, for client certificate authentication.")
        var noPassword = false

        @Option(help: "The new user's password. Flags are visible to other local users.")
        var newUserPassword: String?

        @Flag(help: .hidden)
        var interactive = false

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            var name = name.text
            var password = newUserPassword
            if !noPassword, password == nil, let colon = name.firstIndex(of: ":") {
                password = String(name[name.index(after: colon)...])
                name = String(name[..<colon])
            }
            guard !name.isEmpty else { throw CommandFailure.usage("the user name is empty") }
            guard noPassword || password != "" else {
                throw CommandFailure.usage(
                    "the password is empty; check for an unset variable. For a user who logs in only "
                        + "with a certificate, run: kvctl user add \(name.shellQuoted) --no-password"
                )
            }
            if !noPassword, password == nil { password = try UserCommand.newPassword(of: name) }
            try await globals.change(
                "User \(name) created", check: UserCommand.check(NameText(name))
            ) { client throws(KVClientError) in
                try await client.userAdd(name, password: noPassword ? nil : password)
            }
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a user.")

        @Argument(help: "The user's name.")
        var name: NameText

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            try await globals.change(
                "User \(name.text) deleted", check: UserCommand.check(name)
            ) { client throws(KVClientError) in
                try await client.userDelete(name.text)
            }
        }
    }

    struct Get: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "get", abstract: "Show a user's roles.")

        @Argument(help: "The user's name.")
        var name: NameText

        @Flag(help: "Also show the permissions of each role.")
        var detail = false

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try globals.makeClient()
            let user = try await client.userGet(name.text)
            guard detail else { return Output.write(globals.printer.user(name.text, user)) }
            var roles: [Etcd.RoleGetResponse] = []
            for role in user.roles { roles.append(try await client.roleGet(role)) }
            Output.write(globals.printer.user(name.text, user, detail: roles))
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List all users.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let response = try await globals.makeClient().userList()
            Output.write(globals.printer.names("users", response.users, response.header))
        }
    }

    struct ChangePassword: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "passwd", abstract: "Change a user's password.",
            discussion: """
                Prompts for the password, or reads it from the first line of stdin. The user's \
                existing tokens become invalid.
                """)

        @Argument(help: "The user's name.")
        var name: NameText

        @Flag(help: .hidden)
        var interactive = false

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client = try globals.makeClient()
            let password = try UserCommand.newPassword(of: name.text)
            // Ask first, because the change may end this client's own login.
            var admitsCertificates: Bool = false
            for index in client.endpoints.indices {
                guard let status = try? await client.status(at: index) else { continue }
                admitsCertificates = status.report.certificatesNameUsers
                break
            }
            let header = try await writing(
                check: "kvctl --user \(name.text.shellQuoted) user get \(name.text.shellQuoted)"
            ) { () throws(KVClientError) in
                try await client.userChangePassword(name.text, to: password)
            }
            Output.write(globals.printer.done("Password updated", header))
            guard admitsCertificates else { return }
            Output.note(
                "kvctl: warning: a client certificate for \(name.text.shellQuoted) still admits that user "
                    + "without any password; to end that, see docs/guides/rotation.md#a-lost-profile"
            )
        }
    }

    struct GrantRole: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "grant-role", abstract: "Grant a role to a user.")

        @Argument(help: "The user's name.")
        var user: NameText

        @Argument(help: "The role's name.")
        var role: NameText

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            try await globals.change(
                "Role \(role.text) is granted to user \(user.text)", check: UserCommand.check(user)
            ) { client throws(KVClientError) in
                try await client.userGrantRole(role.text, to: user.text)
            }
        }
    }

    struct RevokeRole: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "revoke-role", abstract: "Revoke a role from a user.")

        @Argument(help: "The user's name.")
        var user: NameText

        @Argument(help: "The role's name.")
        var role: NameText

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            try await globals.change(
                "Role \(role.text) is revoked from user \(user.text)",
                check: UserCommand.check(user)
            ) { client throws(KVClientError) in
                try await client.userRevokeRole(role.text, from: user.text)
            }
        }
    }
}

/// A user or role name. It must be UTF-8, because replacing invalid bytes would select another
/// name.
struct NameText: ExpressibleByArgument {
    let text: String

    init(_ text: String) { self.text = text }

    init?(argument: String) {
        guard argument.rawBytes.elementsEqual(argument.utf8) else { return nil }
        text = argument
    }
}
