import ArgumentParser
import EtcdMessages
import KVClient
import MartletChanges
import MartletClientCommand
import MartletSettings

/// `kvctl role …`.
struct RoleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "role", abstract: "Manage roles and their permissions (RBAC).",
        subcommands: [
            Add.self, Delete.self, Get.self, List.self, GrantPermission.self,
            RevokePermission.self,
        ])

    private static func check(_ role: NameText) -> String {
        "kvctl role get \(role.text.shellQuoted)"
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Add a role without permissions.")

        @Argument(help: "The role's name.")
        var name: NameText

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            try await globals.change(
                "Role \(name.text) created", check: RoleCommand.check(name)
            ) { client throws(KVClientError) in
                try await client.roleAdd(name.text)
            }
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a role and revoke it from all users.")

        @Argument(help: "The role's name.")
        var name: NameText

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            try await globals.change(
                "Role \(name.text) deleted", check: RoleCommand.check(name)
            ) { client throws(KVClientError) in
                try await client.roleDelete(name.text)
            }
        }
    }

    struct Get: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "get", abstract: "Show a role's permissions.")

        @Argument(help: "The role's name.")
        var name: NameText

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let role = try await globals.makeClient().roleGet(name.text)
            Output.write(globals.printer.role(name.text, role))
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List all roles.")

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let response = try await globals.makeClient().roleList()
            Output.write(globals.printer.names("roles", response.roles, response.header))
        }
    }

    struct GrantPermission: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "grant-permission",
            abstract: "Grant a role permission to read or write keys.",
            discussion: """
                  kvctl role grant-permission app readwrite /app/ --prefix
                """)

        @Argument(help: "The role's name.")
        var role: NameText

        @Argument(help: ArgumentHelp("The permission type.", valueName: "read|write|readwrite"))
        var access: AccessText

        @OptionGroup var keys: RangeArguments

        @OptionGroup var everything: AllKeysOption

        @OptionGroup var globals: GlobalOptions

        /// Returns the keys to grant.
        func check(_ session: ChangeSession) async throws -> KeyRange {
            let range: KeyRange = try keys.selection(everything).range
            try await session.checkIsOneDirectory(range, reach: .future)
            return range
        }

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let range: KeyRange = try await check(ChangeSession(client, globals))
            let header = try await writing(check: RoleCommand.check(role)) {
                () throws(KVClientError) in
                try await client.roleGrantPermission(role.text, access.type, range)
            }
            Output.write(globals.printer.done("Role \(role.text) updated", header))
            await keys.noteNoMatch(client)
        }
    }

    struct RevokePermission: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "revoke-permission",
            abstract: "Revoke a role's permission for exactly this key or range.")

        @Argument(help: "The role's name.")
        var role: NameText

        @OptionGroup var keys: RangeArguments

        @OptionGroup var everything: AllKeysOption

        @OptionGroup var globals: GlobalOptions

        /// It affects only a permission for exactly these keys, so it needs no other check.
        func validate() throws { try everything.selection(keys.key, .key) }

        func run() async throws {
            try await globals.change(
                "Permission of \(Printer.revoked(keys)) is revoked from role \(role.text)",
                check: RoleCommand.check(role)
            ) { client throws(KVClientError) in
                try await client.roleRevokePermission(
                    role.text,
                    everything.all && keys.isSingleKey ? .prefix(keys.key.rawBytes) : keys.range)
            }
        }
    }
}

/// A permission type, with etcdctl's names.
struct AccessText: ExpressibleByArgument {
    let type: Etcd.Permission.TypeEnum

    init?(argument: String) {
        switch argument.lowercased() {
        case "read": type = .read
        case "write": type = .write
        case "readwrite": type = .readwrite
        default: return nil
        }
    }
}
