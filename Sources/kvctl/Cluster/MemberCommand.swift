import ArgumentParser
import KVClient
import MartletClientCommand
import MartletJSONCoding
import MartletSettings

/// `kvctl member …`.
struct MemberCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "Manage cluster membership.",
        subcommands: [
            List.self, Add.self, Remove.self, Replace.self, Update.self, Promote.self,
            Resync.self,
        ])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the members.")

        @Flag(help: "Query every member, and show zones, leader priorities, lag and round trips.")
        var zones: Bool = false

        @Option(
            help: "l for a linearizable read; s for a serializable read, which needs no quorum.")
        var consistency: Consistency = .linearizable

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            if zones {
                // This request reports an unreachable cluster or a rejected login as usual.
                _ = try await globals.makeClient().memberList(linearizable: false)
                let cluster: ClusterState = await (try ClusterExaminer(globals)).examine()
                return Output.write(globals.printer.zones(Topology(cluster: cluster)))
            }
            let response = try await globals.makeClient().memberList(
                linearizable: consistency == .linearizable)
            Output.write(globals.printer.members(response))
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Add a member and print its startup settings.",
            discussion: """
                The member becomes a voter automatically once it has caught up. A learner does not \
                vote until it is promoted.

                The settings are printed as variables on stdout, as by etcdctl, and for a \
                configuration file on stderr. A member with --config-file ignores variables.

                  kvctl member add n4 --peer-urls=https://10.0.0.4:2380
                """)

        @Argument(help: "The new member's name.")
        var name: String

        @Option(
            name: .customLong("peer-urls"),
            help: ArgumentHelp(
                "The new member's comma-separated peer URLs.", valueName: "url,…"))
        var peerURLs: String

        @Flag(help: "Add the member as a non-voting learner.")
        var learner = false

        @OptionGroup var plaintext: PlaintextPeerOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let urls: [String] = SettingText.list(peerURLs)
            try plaintext.check(urls, joining: await client.memberList(linearizable: false).members)
            let response = try await client.memberAdd(peerURLs: urls, isLearner: learner)
            Output.write(globals.printer.added(response, name: name))
            Output.note(lines: JoinSettings(response, name: name).configurationFileAdvice)
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Remove a member permanently. Its data directory cannot rejoin.")

        @Argument(help: "The member's name or ID, as printed by `kvctl member list`.")
        var member: MemberIdentifier

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let id: UInt64 = try await member.id(client)
            let (header, members) = try await Self.remove(id, client)
            Output.write(
                globals.printer.changed(header, members, id: id, how: "removed from"))
        }

        /// How long to poll the member list after a removal with an unknown outcome.
        private static let waitLimit = Duration.seconds(5)
        private static let pause = Duration.milliseconds(100)

        /// Removes a member. A member that removes itself can exit before it responds, so an
        /// unknown outcome is resolved from the member list.
        static func remove(
            _ id: UInt64, _ client: KVClient
        ) async throws -> (Etcd.ResponseHeader, [Etcd.Member]) {
            let failure: KVClientError
            do throws(KVClientError) {
                let response = try await client.memberRemove(id: id)
                return (response.header, response.members)
            } catch {
                failure = error
            }
            guard failure.kind == .outcomeUnknown else { throw failure }
            let deadline = ContinuousClock.now + Self.waitLimit
            while ContinuousClock.now < deadline {
                if let now = try? await client.memberList(),
                    !now.members.contains(where: { $0.id == id })
                {
                    return (now.header, now.members)
                }
                try await Task.sleep(for: Self.pause)
            }
            throw failure
        }
    }

    struct Update: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "update", abstract: "Change a member's peer URLs.")

        @Argument(help: "The member's name or ID, as printed by `kvctl member list`.")
        var member: MemberIdentifier

        @Option(
            name: .customLong("peer-urls"),
            help: ArgumentHelp("The new comma-separated peer URLs.", valueName: "url,…"))
        var peerURLs: String

        @OptionGroup var plaintext: PlaintextPeerOption

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let id: UInt64 = try await member.id(client)
            let urls: [String] = SettingText.list(peerURLs)
            try plaintext.check(urls, joining: await client.memberList(linearizable: false).members)
            let response = try await client.memberUpdate(id: id, peerURLs: urls)
            Output.write(
                globals.printer.changed(
                    response.header, response.members, id: id, how: "updated in"))
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote", abstract: "Promote a learner to a voter.")

        @Argument(help: "The member's name or ID, as printed by `kvctl member list`.")
        var member: MemberIdentifier

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let client: KVClient = try globals.makeClient()
            let id: UInt64 = try await member.id(client)
            let response = try await client.memberPromote(id: id)
            Output.write(
                globals.printer.changed(
                    response.header, response.members, id: id, how: "promoted in"))
        }
    }
}

/// `kvctl move-leader …`.
struct MoveLeaderCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move-leader", abstract: "Transfer leadership to another member.",
        discussion: """
            If a voter has a higher --leader-priority, leadership returns to it after 10 minutes.
            """)

    @Argument(help: "The name or ID of the new leader.")
    var member: MemberIdentifier

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient()
        let id: UInt64 = try await member.id(client)
        // Only the leader accepts the request, so find its endpoint.
        for endpoint in client.endpoints.indices {
            guard let status = try? await client.status(at: endpoint),
                status.leader == status.header.memberID
            else { continue }
            _ = try await writing(check: "kvctl endpoint status") { () throws(KVClientError) in
                try await client.moveLeader(to: id, at: endpoint)
            }
            Output.write(
                globals.printer.result(
                    "Leadership transferred from \(String(status.leader, radix: 16)) to \(String(id, radix: 16))",
                    [("from", .unsigned(status.leader)), ("to", .unsigned(id))]))
            return
        }
        throw CommandFailure.usage(
            "none of the endpoints is the leader; list all members in --endpoints")
    }
}

/// A member's name, or its ID in hexadecimal as all commands print it.
struct MemberIdentifier: ExpressibleByArgument {
    private let text: String

    init?(argument: String) {
        text = SettingText.value(argument)
        // A member that has not started has an empty name, and so has an unset variable.
        if text.isEmpty { return nil }
    }

    /// A name such as `db1` is a number too. A member with that ID takes precedence.
    func id(_ client: KVClient) async throws -> UInt64 {
        let number = UInt64(text.lowercased().trimmingPrefix("0x"), radix: 16)
        let members: [Etcd.Member]
        do throws(KVClientError) {
            members = try await client.memberList(linearizable: false).members
        } catch {
            guard let number else { throw error }
            return number
        }
        let isName: Bool =
            members.contains { $0.name == text } && !members.contains { $0.id == number }
        if let number, !isName { return number }
        do throws(CommandFailure) {
            return try MemberCommand.member(
                named: text, in: members, otherwise: "Nothing was changed"
            ).id
        } catch {
            throw CommandFailure.usage(error.text)
        }
    }
}
