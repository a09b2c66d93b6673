import ArgumentParser
import KVClient
import MartletClientCommand
import MartletJSONCoding

extension MemberCommand {
    /// `kvctl member resync`.
    ///
    /// It asks the cluster to replace the member's state with the leader's, and polls until the
    /// CORRUPT alarm is gone. It requires that alarm, so that a wrong name does not discard the
    /// state of a healthy member. The cluster does the work, so an interruption of kvctl does not
    /// stop the repair.
    struct Resync: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resync", abstract: "Repair a member whose data has diverged.",
            discussion: """
                Replaces the member's state with the leader's, and waits until the member serves \
                again. `kvctl alarm list` shows diverged members as CORRUPT.

                An alarm for member 0 means that no state has a majority, and no member serves. \
                Choose the member to trust, make it the leader (`kvctl move-leader ID`) and resync \
                the others.
                """)

        @Argument(help: "The member name, as printed by `kvctl member list`.")
        var name: String

        @OptionGroup var globals: GlobalOptions

        private static let pause = Duration.milliseconds(500)

        func run() async throws {
            let client = try globals.makeClient()
            let member = try MemberCommand.member(
                named: name, in: try await client.memberList().members,
                otherwise: "Nothing was changed")
            guard try await hasCorruptionAlarm(member, client) else {
                throw CommandFailure(
                    "\(name) has no CORRUPT alarm, so nothing was changed; see `kvctl alarm list`"
                )
            }
            try await client.resyncMember(id: member.id)
            Output.note(
                "\(name) is installing the leader's state; it continues even if you stop this command"
            )
            var progress = ProgressLine()
            defer { progress.finish() }
            let endpoints = member.clientUrls.compactMap { try? Endpoint($0) }
            while try await isInProgress(member, client) {
                let itself = try globals.makeClient(endpoints: endpoints)
                let responds = endpoints.isEmpty ? false : (try? await itself.status(at: 0)) != nil
                progress.show(
                    responds
                        ? "\(name) is waiting for the leader's state"
                        : "\(name) does not respond; it is repaired when it starts")
                try await Task.sleep(for: Self.pause)
            }
            Output.note("\(name) is repaired and serves clients again")
            globals.writeIfJSON([("resynced", .unsigned(member.id))])
        }

        private func isInProgress(_ member: Etcd.Member, _ client: KVClient) async throws -> Bool {
            do {
                return try await hasCorruptionAlarm(member, client)
            } catch {
                throw CommandFailure(
                    "the resync of \(name) has begun, but its progress is unknown (\(error)); see `kvctl alarm list`",
                    status: ExitStatus.outcomeUnknown)
            }
        }

        private func hasCorruptionAlarm(_ member: Etcd.Member, _ client: KVClient) async throws
            -> Bool
        {
            try await client.alarms().alarms.contains {
                $0.alarm == .corrupt && ($0.memberID == member.id || $0.memberID == 0)
            }
        }
    }

    /// Finds the member with a name.
    ///
    /// - Parameter otherwise: appended to the error if the name matches no member, or several.
    static func member(
        named name: String, in members: [Etcd.Member], otherwise: String
    ) throws(CommandFailure) -> Etcd.Member {
        let found = members.filter { $0.name == name }
        if found.count == 1 { return found[0] }
        let names = members.map { $0.name.isEmpty ? "(unstarted)" : $0.name }
        throw CommandFailure(
            """
            \(found.isEmpty ? "no member" : "more than one member") is named "\(name)"; the members are \
            \(names.joined(separator: ", ")). \(otherwise)
            """)
    }
}
