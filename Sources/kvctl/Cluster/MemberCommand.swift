import ArgumentParser
import JSONCoding
import ClientCommand
import KVClient
import Settings

/// `kvctl member …`.
struct MemberCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "Manage cluster membership.",
        subcommands: [
            List.self, Add.self, Remove.self, Replace.self, Update.self, Promote.self,
            Resync.self,
        ])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the members.")

        @Flag(help: "Query every member, and show zones, leader priorities, lag and round trips.")
        var zones: Bool = false

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            if zones {
                // This request reports an unreachable cluster or a rejected login as usual.
                _ = try await globals.makeClient().memberList(linearizable: false)
                let cluster: ClusterState = await (try ClusterExaminer(globals)).examine()
                return Output.write(globals.printer.zones(Topology(cluster: cluster)))
            }
            let response = try await globals.makeClient().memberList()
            Output.write(globals.printer.members(response))
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add a member and print its startup settings.",
            discussion: """
                The member becomes a voter automatically once it has caught up. A learner does not \
                vote until it is promoted.

                The settings are printed as variables on stdout, as by etcdctl, and for a \
                configuration file on stderr. A member with --config-file ignores variables.

                  kvctl member add n4 --peer-urls=http://10.0.0.4:2380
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

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let response = try await globals.makeClient()
                .memberAdd(peerURLs: SettingText.list(peerURLs), isLearner: learner)
            Output.write(globals.printer.added(response, name: name))
            Output.note(lines: JoinSettings(response, name: name).configurationFileAdvice)
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a member permanently. Its data directory cannot rejoin.")

        @Argument(help: "The member ID, as printed by `kvctl member list`.")
        var id: MemberIdentifier

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let (header, members) = try await Self.remove(id.value, globals.makeClient())
            Output.write(
                globals.printer.changed(header, members, id: id.value, how: "removed from"))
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
            abstract: "Change a member's peer URLs.")

        @Argument(help: "The member ID, as printed by `kvctl member list`.")
        var id: MemberIdentifier

        @Option(
            name: .customLong("peer-urls"),
            help: ArgumentHelp("The new comma-separated peer URLs.", valueName: "url,…"))
        var peerURLs: String

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let response = try await globals.makeClient()
                .memberUpdate(id: id.value, peerURLs: SettingText.list(peerURLs))
            Output.write(
                globals.printer.changed(
                    response.header, response.members, id: id.value, how: "updated in"))
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Promote a learner to a voter.")

        @Argument(help: "The member ID, as printed by `kvctl member list`.")
        var id: MemberIdentifier

        @OptionGroup var globals: GlobalOptions

        func run() async throws {
            let response = try await globals.makeClient().memberPromote(id: id.value)
            Output.write(
                globals.printer.changed(
                    response.header, response.members, id: id.value, how: "promoted in"))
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

    @Argument(help: "The member ID of the new leader.")
    var id: MemberIdentifier

    @OptionGroup var globals: GlobalOptions

    func run() async throws {
        let client = try globals.makeClient()
        // Only the leader accepts the request, so find its endpoint.
        for endpoint in client.endpoints.indices {
            guard let status = try? await client.status(at: endpoint),
                status.leader == status.header.memberID
            else { continue }
            _ = try await writing(check: "kvctl endpoint status") { () throws(KVClientError) in
                try await client.moveLeader(to: id.value, at: endpoint)
            }
            Output.write(
                globals.printer.result(
                    "Leadership transferred from \(String(status.leader, radix: 16)) to \(id)",
                    [("from", .unsigned(status.leader)), ("to", .unsigned(id.value))]))
            return
        }
        throw CommandFailure.usage(
            "none of the endpoints is the leader; list all members in --endpoints")
    }
}

/// A member ID, in hexadecimal as all commands print it.
struct MemberIdentifier: ExpressibleByArgument, CustomStringConvertible {
    let value: UInt64

    var description: String { String(value, radix: 16) }

    init?(argument: String) {
        let text = SettingText.value(argument).lowercased()
        let digits = text.hasPrefix("0x") ? text.dropFirst(2) : text[...]
        guard let value = UInt64(digits, radix: 16) else { return nil }
        self.value = value
    }
}
