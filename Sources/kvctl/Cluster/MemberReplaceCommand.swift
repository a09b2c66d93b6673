import ArgumentParser
import EtcdWire
import KVClient
import MartletClientCommand
import MartletSettings

extension MemberCommand {
    /// `kvctl member replace`.
    ///
    /// It first makes sure that the old member is gone, because removing a live one by mistake
    /// could cost the quorum. It asks both the member and the leader, since this machine may be
    /// unable to reach a member that the cluster does reach. It then removes the old member, which
    /// frees its peer URLs, adds the new one, and waits while the operator starts it. The command
    /// keeps no state: a repeated run finds out from the member list which steps are done.
    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replace", abstract: "Replace a member whose disk or machine is lost.",
            discussion: """
                Removes the member, adds a new one with the same name and peer URLs, prints its start \
                command, and waits until it has caught up and votes. Start the new member with an \
                empty data directory; the old one cannot rejoin. If the command is interrupted, run \
                it again.

                  kvctl member replace n2
                  kvctl member replace n2 --peer-urls=https://10.0.0.9:2380   # another machine
                """)

        @Argument(help: "The member name, as printed by `kvctl member list`.")
        var name: String

        @Option(
            name: .customLong("peer-urls"),
            help: ArgumentHelp(
                "The new member's peer URLs. (default: those of the old member)",
                valueName: "url,…"))
        var peerURLs: String?

        @Flag(help: "When resuming after the removal: the old member was a learner.")
        var learner = false

        @OptionGroup var plaintext: PlaintextPeerOption

        @OptionGroup var globals: GlobalOptions

        /// How long the cluster gets to notice that a member has just failed, or has just returned.
        private static let failureDetectionTime: Duration = .seconds(5)

        func run() async throws {
            let client = try globals.makeClient()
            let list = try await list(client)
            var added = Etcd.MemberAddResponse()
            added.header = list.header
            added.members = list.members
            let replacement: MemberReplacement
            let clusterID: UInt64 = list.header.clusterID
            let contact = await LeaderContact(of: clusterID, asking: client)
            if var new = await newMember(in: list.members, contact) {
                Output.note("resuming: \(name) was already added as \(String(new.id, radix: 16))")
                added.member = new
                new.name = name
                replacement = MemberReplacement(client: client, old: new, peerURLs: new.peerUrls)
            } else {
                let old = try await oldMember(in: list.members, contact)
                let urls = peerURLs.map(SettingText.list) ?? old.peerUrls
                try check(urls, others: list.members.filter { $0.id != old.id })
                try plaintext.check(urls, joining: list.members)
                try await expectGone(old)
                try await expectUnheard(old, in: clusterID, client)
                replacement = MemberReplacement(client: client, old: old, peerURLs: urls)
                added = try await replacement.run()
            }
            Output.write(globals.printer.added(added, name: name))
            if globals.writeOut != .json {
                let words = replacement.startCommand(added).map(\.shellQuoted)
                Output.write(TerminalLines.bytes(["", words.joined(separator: " ")]))
            }
            Output.note(lines: JoinSettings(added, name: name).configurationFileAdvice)
            try await NewMemberWait(
                name: name, member: added.member, clusterID: clusterID, globals: globals
            ).run(client)
            Output.note(
                added.member.isLearner
                    ? "\(name) has caught up" : "\(name) has caught up and is a voter")
        }

        /// The member that an interrupted run added, if it does not vote yet. Until it starts, it
        /// has no name.
        private func newMember(in members: [Etcd.Member], _ contact: LeaderContact) async -> Etcd
            .Member?
        {
            let isNamed = members.contains { $0.name == name }
            let urls = peerURLs.map { Set(SettingText.list($0)) }
            let found = members.filter {
                $0.name == (isNamed ? name : "") && (urls == nil || urls == Set($0.peerUrls))
            }
            guard found.count == 1, let member = found.first else { return nil }
            guard isNamed else { return member }
            if let heard = contact.heard(member.id) {
                return heard.isVoter || member.isLearner ? nil : member
            }
            let isCatchingUp = await status(of: member)?.isLearner == true
            return isCatchingUp && !member.isLearner ? member : nil
        }

        /// The member to replace. Its id is 0 if an interrupted run has removed it.
        private func oldMember(in members: [Etcd.Member], _ contact: LeaderContact) async throws
            -> Etcd.Member
        {
            var isRemoved = peerURLs != nil && !members.contains { $0.name == name }
            // While a lost member is still listed, an unknown name is more likely a typing error.
            for member in members where isRemoved && !contact.isRunning(member.id) {
                isRemoved = await status(of: member) != nil
            }
            guard isRemoved else {
                return try MemberCommand.member(
                    named: name, in: members,
                    otherwise: """
                        Nothing was changed; to replace a member by ID, run `kvctl member remove ID` and \
                        `kvctl member add NAME --peer-urls=…`. To resume an interrupted replacement, pass \
                        --peer-urls while all other members are running
                        """)
            }
            var old = Etcd.Member()
            old.name = name
            old.isLearner = learner
            return old
        }

        private func list(_ client: KVClient) async throws -> Etcd.MemberListResponse {
            do throws(KVClientError) {
                return try await client.memberList()
            } catch {
                guard error.isRetryable else { throw error }
                // A restore loses writes, and a wrong address or certificate fails here too.
                var leaders: Set<UInt64> = []
                for index in client.endpoints.indices {
                    if let status = try? await client.status(at: index) {
                        leaders.insert(status.leader)
                    }
                }
                let remedy: String =
                    leaders == [0]
                    ? "If the quorum is lost permanently, restore a new cluster: kvctl snapshot restore --help"
                    : "Find the cause with: kvctl doctor"
                throw CommandFailure(lines: [
                    "\(error)",
                    "Nothing was changed: replacing a member requires a quorum. \(remedy)",
                ])
            }
        }

        /// Validates the new URLs first, so that the old member is not removed if the addition
        /// would fail.
        private func check(_ urls: [String], others: [Etcd.Member]) throws(CommandFailure) {
            guard !urls.isEmpty else { throw .usage("--peer-urls is empty; pass at least one URL") }
            for url in urls {
                guard let address = try? ServerAddress(url), address.port != nil,
                    ["http://", "https://"].contains(where: url.hasPrefix)
                else {
                    throw .usage(
                        "\"\(url)\" is not a valid peer URL; write it as http://HOST:PORT or https://HOST:PORT"
                    )
                }
                if let owner = others.first(where: { $0.peerUrls.contains(url) }) {
                    throw CommandFailure(
                        """
                        \(url) belongs to "\(owner.name)" (\(String(owner.id, radix: 16))); nothing was \
                        changed
                        """)
                }
            }
        }

        /// Rejects a member that still responds. It is not lost, so the name is probably a mistake.
        private func expectGone(_ old: Etcd.Member) async throws {
            for endpoint in old.clientUrls.compactMap({ try? Endpoint($0) }) {
                do throws(KVClientError) {
                    guard try await status(at: endpoint).header.memberID == old.id else { continue }
                } catch {
                    guard try await isSignOfLife(error, at: endpoint) else { continue }
                    throw CommandFailure(
                        """
                        \(name) is still running at \(endpoint), although it refuses this client \
                        (\(error.cause)). Nothing was changed; see kvctl doctor, or stop it first. If \
                        another program has that address, run kvctl member remove \
                        \(String(old.id, radix: 16)), and then kvctl member add
                        """)
                }
                throw CommandFailure(
                    """
                    \(name) is still running at \(endpoint). Nothing was changed; to replace it anyway, \
                    stop it first
                    """)
            }
        }

        /// Rejects a member that the leader still hears, although this machine does not reach it.
        private func expectUnheard(_ old: Etcd.Member, in clusterID: UInt64, _ client: KVClient)
            async throws
        {
            let deadline: ContinuousClock.Instant = .now + Self.failureDetectionTime
            var silentSince: ContinuousClock.Instant = .now
            while true {
                let contact = await LeaderContact(of: clusterID, asking: client)
                if contact.isKnown, !contact.isRunning(old.id) {
                    if contact.isFirstHand || .now >= silentSince + Self.failureDetectionTime {
                        return
                    }
                } else if .now < deadline {
                    silentSince = .now
                } else {
                    throw CommandFailure(
                        contact.isKnown
                            ? """
                            \(name) is still running: this machine cannot reach it, but the cluster \
                            does. Nothing was changed; to replace it anyway, stop it first
                            """
                            : """
                            cannot ask whether the leader hears \(name). Nothing was changed; find the \
                            cause with: kvctl doctor
                            """)
                }
                try await Task.sleep(for: .milliseconds(200))
            }
        }

        private func isSignOfLife(_ error: KVClientError, at endpoint: Endpoint) async throws
            -> Bool
        {
            if case .refused = error.kind { return true }
            let client: KVClient = try globals.makeClient(endpoints: [endpoint])
            let probe = PortProbe(
                client.endpoints[0], tls: client.configuration.tls,
                limit: client.configuration.dialTimeout)
            return switch await probe.run() {
            // A member that has lost its directory stays in its startup until it is replaced.
            case .noConnection, .silent, .starting: false
            case .closesAtOnce, .rejects, .responds: true
            }
        }

        /// The member's own status; nil if it does not give it.
        private func status(of member: Etcd.Member) async -> Etcd.StatusResponse? {
            for endpoint in member.clientUrls.compactMap({ try? Endpoint($0) }) {
                if let status = try? await status(at: endpoint), status.header.memberID == member.id
                {
                    return status
                }
            }
            return nil
        }

        /// A member that is behind refuses logins, so the client also gets the other endpoints.
        private func status(at endpoint: Endpoint) async throws(KVClientError)
            -> Etcd.StatusResponse
        {
            let others: [Endpoint] = try globals.connection.endpointList()
            return try await globals.makeClient(endpoints: [endpoint] + others).status(at: 0)
        }
    }
}

/// Removes a member and adds its replacement. Each failure reports what was done and how to resume.
struct MemberReplacement {
    let client: KVClient
    let old: Etcd.Member
    let peerURLs: [String]

    /// How long the addition is retried while the removal completes.
    private static let waitLimit = Duration.seconds(15)
    private static let pause = Duration.milliseconds(200)

    private var id: String { String(old.id, radix: 16) }
    private var resumeCommand: String {
        let learner = old.isLearner ? " --learner" : ""
        return "kvctl member replace \(old.name.shellQuoted)\(learner) --peer-urls="
            + peerURLs.joined(separator: ",")
    }

    private func resumable(_ text: String, status: Int32 = ExitStatus.failure) -> CommandFailure {
        CommandFailure(lines: [text, "Resume with: \(resumeCommand)"], status: status)
    }

    /// Termination signals are deferred, because between the two changes only this process has the
    /// peer URLs.
    func run() async throws -> Etcd.MemberAddResponse {
        Output.note("if this is interrupted, resume with: \(resumeCommand)")
        DeferredSignal.startDeferring()
        if old.id != 0 { try await removeOld() }
        let added = try await addNew()
        DeferredSignal.release()
        return added
    }

    func removeOld() async throws {
        let failure: KVClientError
        do {
            _ = try await MemberCommand.Remove.remove(old.id, client)
            return
        } catch let error as KVClientError {
            failure = error
        }
        guard failure.kind == .outcomeUnknown else {
            throw CommandFailure(
                "cannot remove \(old.name) (\(id)), so nothing was changed: \(failure)")
        }
        throw resumable(
            "\(old.name) (\(id)) may or may not have been removed: \(failure.cause)",
            status: ExitStatus.outcomeUnknown)
    }

    func addNew() async throws -> Etcd.MemberAddResponse {
        let deadline = ContinuousClock.now + Self.waitLimit
        while true {
            let failure: KVClientError
            do throws(KVClientError) {
                return try await client.memberAdd(peerURLs: peerURLs, isLearner: old.isLearner)
            } catch {
                failure = error
            }
            // The addition is rejected without effect while the removal is pending or the leader is
            // new.
            if failure.kind == .refused(.unavailable) || failure.kind == .unreachable,
                ContinuousClock.now < deadline
            {
                try await Task.sleep(for: Self.pause)
                continue
            }
            guard failure.kind == .outcomeUnknown else {
                throw resumable(
                    "\(old.name) was removed, but its replacement could not be added: \(failure)")
            }
            throw resumable(
                "\(old.name) was removed, and its replacement may have been added: \(failure.cause)",
                status: ExitStatus.outcomeUnknown)
        }
    }

    /// The command line that starts the replacement.
    func startCommand(_ added: Etcd.MemberAddResponse) -> [String] {
        let urls = peerURLs.joined(separator: ",")
        // New peer URLs mean a new machine, so the old client URLs do not apply.
        let scheme = old.clientUrls.contains { $0.hasPrefix("https://") } ? "https" : "http"
        let clientURLs =
            Set(peerURLs) == Set(old.peerUrls) && !old.clientUrls.isEmpty
            ? old.clientUrls.joined(separator: ",") : "\(scheme)://HOST:2379"
        return [
            "kvserver", "--name", old.name, "--data-dir", "EMPTY_DIRECTORY",
            "--listen-client-urls", clientURLs, "--listen-peer-urls", urls,
            "--initial-cluster", JoinSettings(added, name: old.name).initialCluster,
            "--initial-cluster-state", "existing",
        ]
    }
}
