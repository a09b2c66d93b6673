import EtcdWire
import KVClient
import MartletClientCommand

/// Waits until an added member has caught up and become a voter.
///
/// kvctl only observes, so stopping it does not stop the join. It polls the member list for the new
/// member's client URLs, and then polls that member's status. It checks the ID in the response,
/// because an address such as localhost can lead to another member. If a future voter does not
/// respond, kvctl asks for the leader's view, so a member that only its peers can reach does not
/// count as failed. The wait fails if the member is removed before it publishes its URLs, or if
/// nothing is heard of it for `waitLimit` afterwards. Either would otherwise block kvctl forever.
struct NewMemberWait {
    let name: String
    let member: Etcd.Member
    let clusterID: UInt64
    let globals: GlobalOptions

    private static let pause = Duration.milliseconds(200)
    /// How long a started member may be unreachable from this machine.
    private static let waitLimit = Duration.seconds(30)

    /// Returns when the member is a voter or, for a learner, when it has caught up.
    func run(_ client: KVClient) async throws {
        Output.note(
            "waiting for \(name) to start and catch up; it does so even if you stop this command")
        var progress = ProgressLine()
        defer { progress.finish() }
        var newcomer: KVClient?
        var lastSeen = ContinuousClock.now
        while true {
            if newcomer == nil {
                newcomer = try await self.newcomer(client)
                lastSeen = .now
            }
            // Check the ID: an advertised address such as localhost can lead to another member from
            // here.
            guard let newcomer, let status = try? await newcomer.status(at: 0),
                status.header.memberID == member.id
            else {
                if newcomer != nil, !member.isLearner,
                    let heard = await LeaderContact(of: clusterID, asking: client).heard(member.id)
                {
                    if heard.isVoter { return }
                    lastSeen = .now
                }
                if let newcomer, ContinuousClock.now > lastSeen + Self.waitLimit {
                    throw CommandFailure(
                        """
                        \(name) was replaced and has started, but \(newcomer.endpoints[0]) is unreachable \
                        from here; on its machine, `kvctl endpoint status` shows IS LEARNER false once it \
                        is a voter
                        """)
                }
                progress.show(
                    newcomer.map { "\(name) does not respond at \($0.endpoints[0])" }
                        ?? "\(name) has not started")
                try await Task.sleep(for: Self.pause)
                continue
            }
            lastSeen = .now
            let last = try? await lastIndex(client)
            if member.isLearner {
                if let last, status.raftAppliedIndex >= last { return }
            } else if !status.isLearner, status.leader != 0 {
                return
            }
            progress.show(
                "\(name) has \(status.raftAppliedIndex) of \(last ?? status.raftIndex) entries")
            try await Task.sleep(for: Self.pause)
        }
    }

    /// A client for the new member; nil until it has published its client URLs.
    private func newcomer(_ client: KVClient) async throws -> KVClient? {
        guard let members = try? await client.memberList().members else { return nil }
        guard let now = members.first(where: { $0.id == member.id }) else {
            throw CommandFailure(
                "\(name) (\(String(member.id, radix: 16))) was removed by another client; see kvctl member list"
            )
        }
        let endpoints = now.clientUrls.compactMap { try? Endpoint($0) }
        return endpoints.isEmpty ? nil : try globals.makeClient(endpoints: endpoints)
    }

    private func lastIndex(_ client: KVClient) async throws -> UInt64? {
        var last: UInt64?
        for endpoint in client.endpoints.indices {
            guard let status = try? await client.status(at: endpoint),
                status.header.memberID != member.id
            else { continue }
            last = max(last ?? 0, status.raftIndex)
        }
        return last
    }
}
